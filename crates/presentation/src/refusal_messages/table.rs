//! The table of refusals: status, message, hint and suggested command.
//!
//! Each entry gives the HTTP status, the message and a hint for API clients. `.command` adds a command to suggest on
//! the command line, and `.cli` also replaces the hint there. `docs/reference/glossary.md` defines the terms in the
//! messages.

use hyper::StatusCode;
use quartermaster_types::api::Refusal;
use quartermaster_types::duration;
use quartermaster_types::quantity::volume;

use super::Description;
use super::range::RangeError;

fn entry(status: StatusCode, message: impl Into<String>, hint: &'static str) -> Description {
    Description {
        status,
        message: message.into(),
        hint,
        message_with_units: None,
        message_with_flags: None,
        cli_hint: None,
        command: None,
    }
}

fn bad_request(message: impl Into<String>, hint: &'static str) -> Description {
    entry(StatusCode::BAD_REQUEST, message, hint)
}

fn forbidden(message: impl Into<String>, hint: &'static str) -> Description {
    entry(StatusCode::FORBIDDEN, message, hint)
}

fn conflict(message: impl Into<String>, hint: &'static str) -> Description {
    entry(StatusCode::CONFLICT, message, hint)
}

impl Description {
    /// Suggests a `quartermaster` command after the hint.
    fn command(self, command: &'static str) -> Description {
        Description { command: Some(command), ..self }
    }

    /// Replaces the hint on the command line, and suggests a command.
    fn cli(self, hint: &'static str, command: &'static str) -> Description {
        Description { cli_hint: Some(hint), ..self.command(command) }
    }

    fn with_units(self, message: String) -> Description {
        Description { message_with_units: Some(message), ..self }
    }

    fn with_range(self, range: &RangeError<'_>) -> Description {
        Description { message_with_flags: Some(range.with_flag()), ..self.with_units(range.with_label()) }
    }
}

/// Describes an object that does not exist, for reads and writes alike. `kind` is the kind of object, such as `pool`.
#[must_use]
pub fn describe_not_found(kind: &str, name: &str) -> Description {
    let kind = if kind == "seat or place in line" { "seat" } else { kind };
    let hint = |hint| entry(StatusCode::NOT_FOUND, format!("{kind} {name} not found"), hint);
    match kind {
        "key" => hint("see the list of keys").command("key list"),
        "license" => hint("see the list of licenses").command("license list"),
        "group" => hint("see the list of groups").command("group list"),
        // New pools use this stack by default. If it is missing, the cause is a missing license, not a mistyped name.
        "stack" if name == "enterprise" => {
            hint("install a license first, which creates this stack").command("license add FILE")
        }
        "stack" => hint("install a license for this stack first, or see the list of stacks").command("stack list"),
        "pool" => hint("see the list of pools").command("pool list"),
        "slave" => hint("a slave is listed after its first report").command("slave list --search PART"),
        "source" => hint("a source is listed once an agent has read it").command("source list"),
        "feature" => hint("see the list of features").command("source features"),
        "user" => hint("see the list of users").command("user list"),
        "user group" => hint("see the list of user groups").command("user-group list"),
        "role" => hint("see the list of roles").command("role list"),
        "token" => hint("see the list of tokens").command("token list"),
        "seat type" => hint("see the list of seat types").command("seat list"),
        "node" | "member" => hint("see the list of cluster members").command("cluster members"),
        "message" => hint("see the list of messages").command("message list"),
        "ticket for node" => hint("create a new ticket; a ticket can be used only once")
            .cli("prepare the node again", "cluster prepare --help"),
        "job" => hint("a job's result is kept for five minutes after it ends"),
        "journal record" | "journal position" => hint("see the latest journal records").command("journal tail"),
        "seat" => hint("see the list of sessions").command("seat sessions"),
        _ => hint("check the name"),
    }
}

/// Describes a refusal.
#[expect(clippy::too_many_lines, reason = "one arm for each refusal, and no `_` arm")]
#[must_use]
pub fn describe(refusal: &Refusal) -> Description {
    match refusal {
        // Any request
        Refusal::RuleBroken {} => conflict(
            "an internal error occurred while processing this request; nothing was changed",
            "this is a bug; please report it and include the node's log",
        ),
        Refusal::ClusterState { initialized } => conflict(
            if *initialized { "the cluster is already initialized" } else { "the cluster is not initialized yet" },
            "start the node with `quartermaster serve`",
        ),
        Refusal::CredentialStale {} => {
            entry(StatusCode::UNAUTHORIZED, "the password or token has been changed or revoked", "log in again")
                .command("login")
        }
        Refusal::NotAllowed { needs } => forbidden(
            format!("this request requires the `{needs}` permission"),
            "ask an administrator for a role with that permission",
        )
        .cli("ask an administrator for a role with that permission; to see your current permissions", "whoami"),
        Refusal::IdempotencyMismatch { key } => entry(
            StatusCode::UNPROCESSABLE_ENTITY,
            format!("idempotency key {key} was already used for a different request"),
            "use a new key for each request, and reuse a key only to retry",
        ),
        Refusal::BadName { what, name } => bad_request(
            format!("invalid {what} {name:?}"),
            "a name has 1 to 100 characters, without slashes, control characters or surrounding spaces; `.` and `..` \
             are reserved, and user names cannot contain a colon",
        ),
        Refusal::OutOfRange { what, asked, least, most } => bad_request(
            format!("{what} must be between {least} and {most}, not {asked}"),
            "choose a value in that range",
        )
        .with_range(&RangeError { field: what, value: *asked, min: *least, max: *most }),
        Refusal::TooMany { what, limit } => {
            conflict(format!("limit of {limit} {what} reached"), "remove any that are no longer needed")
        }
        Refusal::AccountLimit { what, limit_bytes } => entry(
            StatusCode::TOO_MANY_REQUESTS,
            format!("this account has reached its daily limit of {} for {what}", volume(*limit_bytes)),
            "stop the client that sends these requests, then wait for the next license day or ask an administrator \
             to unlock the user",
        ),
        Refusal::ChangedMeanwhile { what, name } => entry(
            StatusCode::PRECONDITION_FAILED,
            format!("someone else changed {} since you read it", format!("{what} {name}").trim_end()),
            "read the current version and apply your change again",
        )
        .cli("see what changed, then try again", "journal tail --audit"),
        Refusal::NameTaken { what, name } => entry(
            StatusCode::PRECONDITION_FAILED,
            format!("{what} {name} already exists"),
            "edit the existing one, or choose another name",
        )
        .cli("choose another name, or see who created it", "journal tail --audit"),

        // The cluster and its settings
        Refusal::RulesUnknown { asked, current, newest } => bad_request(
            format!("cannot change from rules version {current} to {asked}; the latest known version is {newest}"),
            "upgrade every node first",
        )
        .cli("upgrade every node first, then run", "cluster upgrade"),
        Refusal::NoSuchNode { name } => describe_not_found("node", name),
        Refusal::NoSuchTicket { name } => describe_not_found("ticket for node", name),
        Refusal::TicketExpired { node, expired } => {
            conflict(format!("the ticket for node {node} expired at {expired}"), "create a new ticket")
                .cli("prepare the node again", "cluster prepare --help")
        }
        Refusal::NodeWasRemoved { node } => {
            conflict(format!("node {node} was removed permanently"), "create a ticket and join with a new node id")
                .cli("prepare a new node", "cluster prepare --help")
        }
        Refusal::AdminResetUsed {} => conflict(
            "this administrator reset request has already been used",
            "create a new one with `quartermaster cluster reset-admin`",
        ),
        Refusal::NoSuchChoice { policy, choices } => {
            bad_request(format!("policy {policy} must be {}", choices.join(" or ")), "choose one of these values")
                .command("settings set --policy NAME=CHOICE")
        }

        // Keys and licenses
        Refusal::NoSuchKey { name } => describe_not_found("key", name),
        Refusal::KeyExists { key } => conflict(format!("key {key} is already trusted"), "no action is needed")
            .cli("see the trusted keys", "key list"),
        Refusal::KeyDistrusted { key, since } => conflict(
            format!("key {key} has been distrusted since {since}"),
            "ask the issuer to sign the license with a trusted key",
        )
        .command("key list"),
        Refusal::NoSuchLicense { name } => describe_not_found("license", name),
        Refusal::LicenseExists { license } => {
            conflict(format!("license {license} is already installed"), "no action is needed")
                .cli("see the installed licenses", "license list")
        }
        Refusal::LicenseExpired { expired } => bad_request(
            expired.map_or_else(|| "the license has expired".to_owned(), |at| format!("the license expired at {at}")),
            "ask the issuer for a new license",
        )
        .cli("ask the issuer for a new license; to see this license's dates", "license inspect FILE"),
        Refusal::LicenseNotYetValid { starts } => bad_request(
            format!("the license is not valid until {starts}, but installing it would activate it immediately"),
            "install it on or after its start date",
        )
        .command("license inspect FILE"),
        Refusal::LicenseRevoked { license } => {
            conflict(format!("license {license} was permanently revoked"), "ask the issuer for a new license")
        }
        Refusal::LicenseRemovedForGood { license } => conflict(
            format!("license {license} was removed, and its terms do not allow installing it again"),
            "ask the issuer for a new license",
        ),
        Refusal::LicenseSuperseded { number, newest } => conflict(
            format!("revision {number} of this license is superseded by previously installed revision {newest}"),
            "install the latest revision",
        )
        .cli("install the latest revision; to see what is installed", "license list"),
        Refusal::OtherCluster { license, cluster } => bad_request(
            format!("the license is for cluster {license}, but this is cluster {cluster}"),
            "ask the issuer for a license for this cluster",
        )
        .cli("ask the issuer for a license for this cluster; to see this license's terms", "license inspect FILE"),
        Refusal::LastLicenseOfActiveGroup { group } => conflict(
            format!("cannot remove the last license of the active group {group}"),
            "first install another license, or activate another group if you use several",
        )
        .command("group list"),
        Refusal::BadStack { stack, group } => bad_request(
            format!("stack {stack} cannot be in group {group}"),
            "a stack stays in the group of its first license; ask the issuer to correct the license",
        )
        .command("license inspect FILE"),
        Refusal::TrialUsed {} => {
            conflict("this cluster has already used its trial", "install a license").command("license add FILE")
        }
        Refusal::LimitBelowUse { level, used, limit } => conflict(
            format!("{used} {level} are in use, but the license allows only {limit}"),
            "reduce usage first, or ask the issuer for a higher limit",
        ),
        Refusal::FeatureInUse { feature } => conflict(
            format!("feature {feature} is in use, but the license does not include it"),
            "stop using the feature first, or ask the issuer for a license that includes it",
        ),
        Refusal::NeedsAcknowledgement { from, to, .. } => conflict(
            format!("replacing a license of type {from} with one of type {to} requires acknowledgement"),
            "features may be lost or expire sooner; send the request again and acknowledge the change",
        ),
        Refusal::SignedBasicRefused {} => bad_request(
            "this cluster's policy does not accept signed licenses of type basic",
            "grant elastic_basic, or set the policy elastic_signed_basic=accept",
        )
        .command("settings set --policy NAME=CHOICE"),

        // Groups, stacks, pools and slaves
        Refusal::NoSuchGroup { name } => describe_not_found("group", name),
        Refusal::GroupUnavailable { group } => conflict(
            format!("cannot activate group {group}: it has no stack, or is a trial that has been deactivated"),
            "install a license for that group first",
        )
        .command("license add FILE"),
        Refusal::NoSuchStack { name } => describe_not_found("stack", name),
        Refusal::NoSuchPool { name } => describe_not_found("pool", name),
        Refusal::PoolExists { pool } => {
            conflict(format!("pool {pool} already exists"), "choose another name, or edit the existing pool")
                .command("pool edit NAME --quota SIZE")
        }
        Refusal::PoolIsFixed { pool, stack } => conflict(
            format!("pool {pool} belongs to stack {stack}, whose pools cannot be changed"),
            "pools can be changed only in stacks of the Enterprise group",
        )
        .command("stack list"),
        Refusal::StackNotPoolable { stack } => bad_request(
            format!("cannot create a pool in stack {stack}"),
            "pools can be created only in stacks of the Enterprise group",
        )
        .command("stack list"),
        Refusal::MaxPoolExists { pool } => conflict(
            format!("pool {pool} already has the quota MAX, and a stack can have only one such pool"),
            "specify a quota in bytes, or first change the other pool's quota to a fixed size",
        )
        .command("pool edit NAME --quota SIZE"),
        Refusal::QuotaBeyondStack { asked_bytes, free_bytes } => {
            let message = |asked, free| format!("a quota of {asked} exceeds the {free} left in the stack");
            conflict(
                message(format!("{asked_bytes} bytes"), format!("{free_bytes} bytes")),
                "choose a smaller quota, or shrink another pool in the stack first",
            )
            .with_units(message(volume(*asked_bytes), volume(*free_bytes)))
            .command("pool list")
        }
        Refusal::CatchAllExists { pool } => conflict(
            format!("pool {pool} already accepts all slaves (*)"),
            "list the slaves by name, or remove `*` from that pool first",
        )
        .command("pool edit NAME --slave '*' --remove"),
        Refusal::SlaveInOtherPool { slave, pool } => {
            conflict(format!("slave {slave} already belongs to pool {pool}"), "remove it from that pool first")
                .cli("move it instead", "slave move SLAVE --to POOL")
        }
        Refusal::NoSuchSlave { name } => describe_not_found("slave", name),
        Refusal::NoSuchSource { name } => describe_not_found("source", name),
        Refusal::SlaveReportedToday { slave } => conflict(
            format!("cannot remove slave {slave}: it has reported usage on the current license day"),
            "try again after the day has closed",
        )
        .command("slave forget SLAVE"),

        // Users, roles and tokens
        Refusal::NoSuchUser { name } => describe_not_found("user", name),
        Refusal::UserExists { user } => {
            conflict(format!("user {user} already exists"), "choose a name that is not in use").command("user list")
        }
        Refusal::LastAdministrator { user } => conflict(
            format!("{user} is the last enabled user with the `manage_users` permission"),
            "grant that permission to another user first",
        )
        .command("user edit NAME --role admin --append"),
        Refusal::NoSuchRole { name } => describe_not_found("role", name),
        Refusal::RoleIsBuiltin { role } => {
            conflict(format!("role {role} is built in and cannot be changed"), "create a role with another name")
                .command("role put NAME --right RIGHT")
        }
        Refusal::RoleInUse { role, user } => {
            conflict(format!("role {role} is still assigned to user {user}"), "remove the role from its users first")
                .command("user list")
        }
        Refusal::RoleInGroup { role, group } => conflict(
            format!("role {role} is still assigned to user group {group}"),
            "remove the role from the group first",
        )
        .command("user-group list"),
        Refusal::RightBeyondOwn { right } => forbidden(
            format!("cannot grant the `{right}` permission, because you do not have it"),
            "ask a user who has that permission",
        )
        .cli("ask a user who has that permission; to see your own permissions", "whoami"),
        Refusal::NoSuchUserGroup { name } => describe_not_found("user group", name),
        Refusal::NoSuchToken { name } => describe_not_found("token", name),
        Refusal::RestrictedToken {} => forbidden(
            "a restricted token cannot create tokens, passwords, users or tickets",
            "use a password, a login token, or a token that was created as unrestricted",
        )
        .cli("sign in with `login`, or use a token from this command", "token create --unrestricted"),
        Refusal::NoAccountSeat { taken, seats: 0 } => conflict(
            format!("this would exceed the licensed accounts of this cluster: {taken} in use, 0 allowed"),
            "no license for accounts is valid now; if all of them have expired, removing them ends the limit",
        )
        .cli(
            "no license for accounts is valid now; if all of them have expired, `license remove` ends the limit; see their states",
            "license list",
        ),
        Refusal::NoAccountSeat { taken, seats } => conflict(
            format!("this would exceed the licensed accounts of this cluster: {taken} in use, {seats} allowed"),
            "install a license with more seats, or disable an account first",
        )
        .command("user list"),

        // OpenID Connect
        Refusal::RuleWithoutClaims {} => bad_request(
            "a trust rule needs a claim that identifies the job, because a provider signs tokens for all of its users",
            "name a claim such as sub, project_id or repository_id",
        )
        .cli("add --claim NAME=VALUE; to see the claims of an ID token", "oidc check FILE"),
        Refusal::NotTrusted { user } => forbidden(
            format!("user {user} is disabled, is not covered by a license, or does not trust this ID token"),
            "ask an administrator to check the account",
        )
        .command("user show NAME"),
        Refusal::NoLinkedGroup {} => forbidden(
            "you are not in any group that has access to this cluster",
            "ask an administrator to link one of your groups to a user group",
        )
        .command("user-group link NAME --provider PROVIDER --group GROUP"),
        Refusal::NameInUse { user } => conflict(
            format!("the name {user} belongs to another account"),
            "if that account is yours, ask an administrator to attach your identity to it",
        ),
        Refusal::PersonalAccount { user } => conflict(
            format!(
                "{user} signs in through a provider, and cannot have a password, a trust rule or an unrestricted token"
            ),
            "create a separate user for programs",
        )
        .command("user create NAME --no-password"),
        Refusal::LastFullAdministrator { user } => conflict(
            format!("{user} is the last enabled user with all permissions who can sign in without a provider"),
            "first give the role admin to another user who has a password and no trust rules",
        )
        .command("user create NAME --role admin"),
        Refusal::Banned {} => entry(
            StatusCode::FORBIDDEN,
            "your earlier account was disabled",
            "ask an administrator to attach your identity to an enabled account",
        ),
        Refusal::IdentityInUse { user } => conflict(
            format!("the identity already belongs to user {user}"),
            "a person can have only one account: decide which one to keep",
        ),
        Refusal::LastPassword { user } => conflict(
            format!(
                "{user} is the last enabled user with the `manage_users` permission who can sign in without a provider"
            ),
            "grant that permission to another user with a password first",
        )
        .command("user create NAME --role admin"),

        // Seats
        Refusal::NoSuchSeatType { name } if name.is_empty() => entry(
            StatusCode::NOT_FOUND,
            "no licensed seat type found",
            "name a seat type, because a bound type is never chosen by default",
        )
        .command("seat list"),
        Refusal::NoSuchSeatType { name } => describe_not_found("seat type", name),
        Refusal::SeatTypeExpired { r#type, .. } => conflict(
            format!("no license for {type} is valid: each is expired, not yet valid, or signed with an untrusted key"),
            "existing sessions continue; install a valid license to take new seats",
        )
        .command("license add FILE"),
        Refusal::ReadingStale { r#type, source, feature, read_at } => conflict(
            format!(
                "no seat of {type} can be granted: feature {feature} of source {source} has not been read {}",
                read_at.map_or_else(|| "yet".to_owned(), |time| format!("since {time}"))
            ),
            "join the queue with \"queue\": true, or check the source and its agent",
        )
        .cli("wait for the next reading with --wait, or check the source and its agent", "source show SOURCE"),
        Refusal::SeatTypeBound { r#type, source } => conflict(
            format!("seat type {type} is bound to source {source}, so it cannot have licenses, borrowing or proofs"),
            "use another seat type, or remove the binding first",
        )
        .command("seat unbind TYPE"),
        Refusal::SeatTypeLicensed { r#type } => conflict(
            format!("seat type {type} is provided by a license, so it cannot have a binding"),
            "use another name, or remove the type's licenses first",
        )
        .command("license list"),
        Refusal::FeatureBound { feature, r#type } => conflict(
            format!("seat type {type} is already bound to feature {feature}"),
            "use that seat type, or remove its binding first",
        )
        .command("seat unbind TYPE"),
        Refusal::NoSeatLeft { r#type, count, held, kept, waiting } => conflict(
            format!(
                "no seat of {type} is available: {held} of {count} in use, {kept} reserved for others, {waiting} \
                 waiting"
            ),
            "join the queue with \"queue\": true, or ask for a seat to be returned or released",
        )
        .cli("wait for a seat with --wait, or see who holds the seats", "seat sessions"),
        Refusal::NoWorkersLeft { r#type, asked, workers, limit_of: Some(owner), .. } => conflict(
            format!("{asked} tokens of {type} were requested, but {owner} is limited to {workers}"),
            "request fewer, or ask an administrator to raise the limit",
        )
        .command("seat show TYPE"),
        Refusal::SeatsPerUser { r#type, limit, limit_of: Some(owner), .. } => conflict(
            format!("the limit of {owner} for {type}, which is {limit}, has no room for this request"),
            "join the queue with \"queue\": true, or try again when another job has ended",
        )
        .cli("wait with --wait, or see how much of the limit is used", "seat show TYPE"),
        Refusal::NoWorkersLeft { r#type, asked, free, workers, limit_of: None } => conflict(
            format!("not enough workers of {type} are available: {asked} requested, {free} of {workers} free"),
            "request fewer workers, allow the number to be clamped, or join the queue with \"queue\": true",
        )
        .cli("request fewer workers, wait with --wait, or see who holds them", "seat sessions"),
        Refusal::SeatNotAllowed { r#type, user } => forbidden(
            format!("{user} is not allowed to take a seat of {type}"),
            "ask an administrator to change the seat type's allow or deny list",
        )
        .command("seat show TYPE"),
        Refusal::SeatsPerUser { r#type, user, limit, limit_of: None } => conflict(
            format!("user {user} has reached the limit of {limit} held or queued seats of {type}"),
            "return one of them first",
        )
        .command("seat sessions"),
        Refusal::SeatsPerAddress { r#type, address, limit } => conflict(
            format!("address {address} has reached the limit of {limit} held or queued seats of {type}"),
            "return one of them first, or use another machine",
        )
        .command("seat sessions"),
        Refusal::ConcurrentUsers { r#type, users, limit } => conflict(
            format!("limit of {limit} concurrent users of {type} reached ({users} now)"),
            "ask one of the users to return all their seats",
        )
        .command("seat sessions"),
        Refusal::NoSuchSeat { name } => describe_not_found("seat", name),
        Refusal::SeatEnded { seat } => entry(
            StatusCode::NOT_FOUND,
            format!("session {seat} has ended: its seat was returned or released, or its lease expired"),
            "take a new seat, with a new idempotency key",
        )
        .cli("take a new seat", "seat take TYPE"),
        Refusal::NotYourSeat { seat } => forbidden(
            format!("seat {seat} belongs to another user"),
            "a user with the `manage_seats` permission can release it",
        )
        .command("seat release ID"),
        Refusal::SeatTokenOnly { seat } => forbidden(
            format!("the token of seat {seat} cannot create credentials or access other seats"),
            "use a password, a login token or an API token",
        )
        .command("login"),
        Refusal::SeatNotGranted { seat } => {
            conflict(format!("request {seat} is still waiting in the queue"), "wait until the seat is granted")
                .command("seat sessions")
        }
        Refusal::SeatIsBorrowed { seat, user, until, site_bound: true } => conflict(
            format!(
                "{user} has borrowed seat {seat} until {until}, and its site-bound license allows no early release"
            ),
            "wait until then; to keep the user from borrowing the seat again, disable the account, unless others share it",
        )
        .command("user edit NAME --disable"),
        Refusal::SeatIsBorrowed { seat, user, until, site_bound: false } => conflict(
            format!("{user} has borrowed seat {seat} for offline use until {until}"),
            "ask the borrower to return it, or release it with even_borrowed; its proof stays valid until it expires",
        )
        .cli(
            "ask the borrower to return it, or release it anyway (its proof stays valid)",
            "seat release ID --even-borrowed",
        ),
        Refusal::BorrowBeyondLimit { r#type, borrowed, limit } => conflict(
            format!("limit of {limit} borrowed seats of {type} reached ({borrowed} now)"),
            "wait for a borrow period to end, or ask an administrator to raise borrow_seats",
        )
        .cli(
            "a borrowed seat counts until its proof expires, even if it was returned; an operator can raise the limit",
            "seat rules TYPE --borrow-seats N",
        ),
        Refusal::BorrowBeyondLicense { r#type, longest_ms: 0 } => conflict(
            format!("the license for {type} does not allow borrowing"),
            "ask the issuer for a license with borrow_for",
        )
        .command("license inspect FILE"),
        Refusal::BorrowBeyondLicense { r#type, longest_ms } => conflict(
            format!("the license for {type} allows borrowing for at most {}", duration::format(*longest_ms)),
            "borrow for a shorter time, or ask the issuer for a longer borrow_for",
        )
        .command("license inspect FILE"),
        Refusal::ReservedBeyondCount { r#type, asked, free, count } => conflict(
            format!("cannot reserve {asked} seats of {type}: only {free} of {count} are unreserved"),
            "reserve fewer seats, or shrink another reservation first",
        )
        .command("seat show TYPE"),

        // Jobs
        Refusal::SessionClosing { seat } => {
            conflict(format!("session {seat} is closing and does not accept new jobs"), "log in again")
        }
        Refusal::NoSuchWork { name } => describe_not_found("job", name),
        Refusal::LegalHolds { r#type, holds, limit } => conflict(
            format!("limit of {limit} concurrent legal holds on {type} reached ({holds} now)"),
            "wait for one to end, or stop one",
        ),
        Refusal::AuditThreshold { r#type, read, asked, threshold } => {
            let message = |[read, asked, threshold]: [String; 3]| {
                format!(
                    "audited jobs of {type} have read {read} today; another {asked} would exceed the threshold of {threshold}"
                )
            };
            let amounts = [*read, *asked, *threshold];
            conflict(
                message(amounts.map(|bytes| format!("{bytes} bytes"))),
                "wait for the next license day, or install a license with a higher threshold",
            )
            .with_units(message(amounts.map(volume)))
        }
    }
}
