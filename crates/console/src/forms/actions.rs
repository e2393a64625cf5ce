//! The table of all console actions, grouped by screen.
//!
//! Each entry ends with `action(id, title, button, operation)`, where `operation` is the id of the API operation that
//! the form calls. An input is declared as `field(name, label, kind, hint)`, with its name in the API.
//!
//! The `subject` supplies the initial values. `effect` is shown above the form, `confirm` asks for a preview or for the
//! subject's name, and `replays` makes the preview test the change on recent usage. `body` overrides the request's
//! body, `flow` adds the steps that only some forms have, and `then` says what follows a success.

use quartermaster_presentation::fields::name;
use quartermaster_presentation::settings;
use quartermaster_presentation::settings::Unit;
use serde_json::json;

use super::action::{Action, Confirm, NextStep, action, edit};
use super::field::{Field, Kind, field};
use super::flow::Flow;
use super::issuing::{Purpose, upload};
use super::subject::Subject;
use super::{ActionId, closing, password};
use crate::api::plain;

/// Returns the action with this id.
pub(super) fn get(id: ActionId) -> &'static Action {
    all().map(|(_, action)| action).find(|action| action.id == id).expect("a test finds the row of every id")
}

/// Returns the screen and the action for a name from a URL.
pub(super) fn find(name: &str) -> Option<(&'static str, &'static Action)> {
    all().find(|(_, action)| action.id.name() == name)
}

/// Returns every action, with the name of the screen that offers it.
fn all() -> impl Iterator<Item = (&'static str, &'static Action)> {
    let screens = [
        ("licenses", LICENSES),
        ("pools", POOLS),
        ("statement", closing::ACTIONS),
        ("do/true-up", TRUE_UP),
        ("seats", SEATS),
        ("sources", SOURCES),
        ("journal", JOURNAL),
        ("cluster", CLUSTER),
        ("people", PEOPLE),
        ("settings", CHANGES_OF_SETTINGS),
    ];
    screens.into_iter().flat_map(|(screen, actions)| actions.iter().map(move |action| (screen, action)))
}

const SLAVE: Subject = Subject::Item("slaves", name!(Slave.label));
const USER: Subject = Subject::Item("users", name!(User.name));

const NAME: Field = field("name", "Name", Kind::Name, "");
const QUOTA: Field =
    field("quota", "Quota", Kind::Quota, "Per day, such as 500GB. MAX uses all the quota not assigned to other pools.");
const SLAVES: Field = field(
    "slaves",
    "Slaves",
    Kind::Slaves,
    "One slave id (usually the host name) or pattern such as web-* per line. Patterns never match labels, and a label \
     works only for a slave that has already reported. * accepts all slaves that no other pool matches.",
);
const OWNER: Field = field(
    name!(Pool.owner),
    "Owner",
    Kind::UserGroup,
    "Optional. A user group whose members can see this pool and its slaves.",
);
const DESCRIPTION: Field = field("description", "Description", Kind::Text, "");
const PASSWORD: Field = field(
    password::NEW,
    "Password",
    Kind::Password,
    "Leave empty to generate a one-time password, which the user must change at first sign-in.",
);
const LICENSE_FILE: Field = field(
    upload::TEXT,
    "License file",
    Kind::Document,
    "Splunk and Elasticsearch have license files. For other vendors, save the server's response: GET /v1/license for \
     Redis Enterprise, GET /admin/license for Immuta, or GET /svc/licenses with a token for Nuix.",
);
const TO_POOL: Field = field("name", "To pool", Kind::Pool, "");
const MOVING: &str = "Future reports count against the new pool. Today's usage so far stays with the old one.";
const ROLES: Field = field(name!(User.roles), "Roles", Kind::Roles, "");
const RIGHTS: Field = field(name!(Role.rights), "Permissions", Kind::Rights, "");
pub(super) const MEMBERS: Field = field(name!(UserGroup.members), "Members", Kind::Names, "One user per line.");
const ONLY_SLAVE: Field = field(
    name!(User.slave),
    "Reports only for",
    Kind::NameOrNull,
    "A slave's GUID, or a pattern such as web-*. Leave empty for any slave.",
);
const ONLY_SOURCE: Field = field(
    name!(User.source),
    "Monitors only",
    Kind::NameOrNull,
    "A source's name. If set, the user cannot report usage unless a slave is also set.",
);

pub(crate) const SEAT_RULES: &[Field] = &[
    field(
        name!(SeatRules.allow),
        "Allowed",
        Kind::Allowed,
        "Either everybody, or nobody, or one user:NAME or group:NAME per line.",
    ),
    field(name!(SeatRules.deny), "Denied", Kind::Names, "One user:NAME or group:NAME per line."),
    field(
        name!(SeatRules.order),
        "Order of the queue",
        Kind::Order,
        "Arrival is first come, first served. Fair serves the user who holds the fewest seats.",
    ),
    field(name!(SeatRules.per_user), "Seats per user", Kind::NumberOrNull, "Leave empty for no limit."),
    field(name!(SeatRules.per_address), "Seats per address", Kind::NumberOrNull, "Leave empty for no limit."),
    field(name!(SeatRules.lease_ms), "Lease", Kind::Span, "How long a session lasts without a heartbeat, such as 5m."),
    field(name!(SeatRules.place_ms), "Queue lease", Kind::Span, "How long a queue entry lasts without a heartbeat."),
    field(name!(SeatRules.borrow_seats), "Borrowable seats", Kind::Number, ""),
    field(name!(SeatRules.borrow_ms), "Maximum borrow time", Kind::Span, "For example, 12h or 7d."),
];

/// A field for each cluster setting. The loop uses `while`, because a constant cannot use iterators.
pub(crate) const SETTINGS: &[Field] = &{
    let mut fields = [const { field("", "", Kind::Name, "") }; settings::SETTINGS.len()];
    let mut index = 0;
    while index < fields.len() {
        let setting = &settings::SETTINGS[index];
        let kind = match setting.unit {
            Unit::Zone => Kind::Name,
            Unit::Count => Kind::Number,
            Unit::Bytes => Kind::Bytes,
            Unit::Duration | Unit::Interval => Kind::Span,
        };
        fields[index] = field(setting.field(), setting.label, kind, setting.help);
        index += 1;
    }
    fields
};

const LICENSES: &[Action] = &[
    Action {
        fields: &[LICENSE_FILE],
        effect: "Upload your vendors' licenses, or one file that was signed for you with a trusted key. You will see a \
             preview before anything is installed.",
        confirm: Confirm::Preview,
        replays: true,
        body: |_, fields| plain(&fields["text"]),
        flow: Flow::License(Purpose::Install),
        ..action(ActionId::InstallLicense, "Install license", "Install", "installLicense")
    },
    Action {
        subject: Subject::OwnLicense,
        fields: &[
            field("quota", "Quota", Kind::QuotaOrEmpty, "Per day, such as 100GB. Leave empty to issue only seats."),
            field("seats", "Seats", Kind::Text, "One TYPE=COUNT per line, such as sim=4."),
            field(
                "expires",
                "Expires",
                Kind::Line,
                "The last valid day in UTC, such as 2030-12-31, or never. Leave empty to keep the current expiry, if \
                 there is one.",
            ),
        ],
        effect: "Sets your own daily quota or number of seats. Each amount replaces the one that you issued before, and \
            adds to your other licenses.",
        confirm: Confirm::Preview,
        replays: true,
        flow: Flow::License(Purpose::Issue),
        ..action(ActionId::IssueLicense, "Issue license", "Issue your own", "installLicense")
    },
    Action {
        subject: Subject::License,
        fields: &[LICENSE_FILE],
        effect: "Choose the license that follows this one. The preview shows what changes when it starts, and how \
            recent days would have looked with only the new license. The old license stays valid until it expires, \
            unless the preview says that it is replaced, or its product has only one license in force.",
        confirm: Confirm::Preview,
        replays: true,
        body: |_, fields| plain(&fields["text"]),
        flow: Flow::License(Purpose::Renew),
        ..action(ActionId::RenewLicense, "Renew license", "Renew", "installLicense")
    },
    Action {
        subject: Subject::License,
        fields: &[LICENSE_FILE],
        effect: "The new license is installed and this one is removed in a single step, so they never count together. \
            For a license that starts later, use Renew.",
        confirm: Confirm::Preview,
        replays: true,
        body: |_, fields| plain(&fields["text"]),
        flow: Flow::License(Purpose::Replace),
        ..action(ActionId::ReplaceLicense, "Replace license", "Replace", "replaceLicense")
    },
    Action {
        subject: Subject::License,
        effect: "The drop at this license's expiry then causes no warning, unless less would remain than is shown here.",
        confirm: Confirm::Preview,
        body: |_, _| String::new(),
        then: NextStep::Page("license"),
        flow: Flow::Acceptance,
        ..action(ActionId::AcceptExpiry, "Accept expiry", "Accept expiry", "acceptExpiry")
    },
    Action {
        subject: Subject::License,
        effect: "The drop at this license's expiry causes a warning again.",
        then: NextStep::Page("license"),
        ..action(ActionId::WithdrawAcceptance, "Withdraw acceptance", "Withdraw acceptance", "withdrawAcceptance")
    },
    Action {
        subject: Subject::License,
        effect: "It is removed immediately. To reinstall it, you will need the license file. To install \
            another one in its place, use Replace.",
        confirm: Confirm::Name,
        replays: true,
        ..action(ActionId::RemoveLicense, "Remove license", "Remove", "removeLicense")
    },
    Action {
        subject: Subject::License,
        effect: "The license is removed and can never be installed in this cluster again.",
        confirm: Confirm::Name,
        replays: true,
        ..action(ActionId::RevokeLicense, "Revoke license", "Revoke", "revokeLicense")
    },
    Action {
        subject: Subject::License,
        effect: "Downloads the license document exactly as it was installed.",
        then: NextStep::Download("license"),
        ..action(ActionId::LicenseText, "Download license", "Download", "getLicenseText")
    },
    Action {
        subject: Subject::Item("groups", name!(Group.name)),
        effect: "From now on, usage counts only against this group's stacks and pools.",
        confirm: Confirm::Preview,
        ..action(ActionId::ActivateGroup, "Activate group", "Activate", "activateGroup")
    },
    Action {
        fields: &[field("public_key", "Public key file", Kind::Document, ""), field("label", "Label", Kind::Line, "")],
        effect: "Licenses signed with this key become valid and can be installed.",
        ..action(ActionId::TrustKey, "Trust key", "Trust a key", "trustKey")
    },
    Action {
        subject: Subject::Item("keys", name!(Key.label)),
        effect: "Every license signed with this key becomes invalid immediately.",
        confirm: Confirm::Name,
        ..action(ActionId::DistrustKey, "Distrust key", "Distrust", "distrustKey")
    },
];

const POOLS: &[Action] = &[
    Action {
        fields: &[NAME, field("stack", "Stack", Kind::Stack, ""), QUOTA, SLAVES, OWNER, DESCRIPTION],
        effect: "A pool gives some slaves a share of a stack's daily volume.",
        ..action(ActionId::CreatePool, "Create pool", "New pool", "createPool")
    },
    Action {
        subject: Subject::Pool,
        fields: &[QUOTA, SLAVES, OWNER, DESCRIPTION],
        effect: "A new quota also applies to today's usage so far.",
        confirm: Confirm::Preview,
        replays: true,
        then: NextStep::Page("pool"),
        ..edit(ActionId::EditPool, "Edit pool", "Edit", "editPool")
    },
    Action {
        subject: Subject::Gate,
        fields: &[
            field(
                "near_at",
                "Near at",
                Kind::Name,
                "The share of the quota at which the owner is warned, such as 90%.",
            ),
            field("close_at", "Close at", Kind::Name, "The share of the quota at which the gate closes, such as 98%."),
            field("warn_only", "Warn only", Kind::Flag, "Never close the gate."),
        ],
        effect: "Thresholds in an agent's own file take precedence over these, but not over the warn-only mode.",
        then: NextStep::Page("pool"),
        ..edit(ActionId::EditGate, "Edit gate", "Edit gate", "editPool")
    },
    Action {
        subject: Subject::Item("pools", name!(Pool.name)),
        fields: &[field(
            "until",
            "Until",
            Kind::NameOrNull,
            "A duration such as 2h, or a time such as 2026-11-30 18:00. Leave empty for the end of the license day.",
        )],
        effect: "The pool's logs pass even if its budget is spent, and still count against the license.",
        then: NextStep::Page("pool"),
        ..action(ActionId::OpenGate, "Open gate", "Open gate", "openGate")
    },
    Action {
        subject: Subject::Item("pools", name!(Pool.name)),
        effect: "The gate closes again if the pool's budget is spent.",
        then: NextStep::Page("pool"),
        ..action(ActionId::CancelOpening, "End opening", "End opening", "cancelOpening")
    },
    Action {
        subject: Subject::Pool,
        effect: "The pool's slaves move to the next pool whose pattern matches them, or to the pool that accepts all \
            slaves. If there is none, they have no pool.",
        confirm: Confirm::Name,
        replays: true,
        ..action(ActionId::DeletePool, "Delete pool", "Delete", "deletePool")
    },
    Action {
        subject: SLAVE,
        fields: &[TO_POOL],
        effect: MOVING,
        body: |slave, _| json!({"slaves": [slave]}).to_string(),
        then: NextStep::Page("slave"),
        ..action(ActionId::MoveSlave, "Move slave", "Move", "moveSlaves")
    },
    Action {
        subject: Subject::Item("pools", name!(Pool.name)),
        fields: &[field("moved", "Slaves", Kind::PoolSlaves, "Sorted by usage, highest first."), TO_POOL],
        effect: MOVING,
        body: |_, fields| json!({"slaves": fields["moved"]}).to_string(),
        then: NextStep::Page("pool"),
        ..action(ActionId::MoveSlaves, "Move slaves", "Move slaves", "moveSlaves")
    },
    Action {
        subject: SLAVE,
        fields: &[field(name!(Slave.label), "Label", Kind::Name, "")],
        effect: "The label identifies the slave in lists and messages.",
        then: NextStep::Page("slave"),
        ..action(ActionId::LabelSlave, "Label slave", "Label", "editSlave")
    },
    Action {
        subject: SLAVE,
        effect: "This deletes the slave, its warnings and the record of which reports were counted. Do this \
            only for a slave that will not return.",
        confirm: Confirm::Name,
        ..action(ActionId::ForgetSlave, "Forget slave", "Forget", "forgetSlave")
    },
];

const SOURCES: &[Action] = &[Action {
    subject: Subject::Item("sources", name!(Source.name)),
    effect: "This deletes the source and its history. Remove the source from its agent's settings first, or it \
        will reappear.",
    confirm: Confirm::Name,
    ..action(ActionId::ForgetSource, "Forget source", "Forget", "forgetSource")
}];

const TRUE_UP: &[Action] = &[Action {
    subject: Subject::Year,
    fields: &[
        field("from", "First day", Kind::Date, ""),
        field("to", "Last day", Kind::Date, ""),
        field(
            "short_excerpt",
            "Short excerpt",
            Kind::Flag,
            "Produces a smaller file, which cannot be checked against later signed journal positions.",
        ),
    ],
    effect: "A signed tar archive for an auditor or a vendor, with each day's entitlements and usage. It contains a \
         printable page, report.html. Send the archive unchanged, so that anyone with the cluster's ca.pem can \
         verify it: quartermaster report verify FILE --ca ca.pem",
    then: NextStep::Download("tar"),
    ..action(ActionId::TrueUp, "Download true-up report", "True-up report", "trueUpReport")
}];

const SOURCE: Field = field("source", "Source", Kind::Name, "A source of kind flexnet, rlm or command.");
const FEATURE: Field = field("feature", "Feature", Kind::Name, "One of the source's meters.");
const SPARE: Field =
    field("spare", "Spare seats", Kind::Number, "Left free for users who check out between two readings.");
const RESERVATIONS: Field = field(
    "reservations",
    "Usable reservations",
    Kind::Names,
    "Those of the server that all jobs can use, such as GROUP ci.",
);

const SEATS: &[Action] = &[
    Action {
        subject: Subject::Seat,
        effect: "The seat goes to the next client in the queue. A program that is still using it may be stopped. \
                 A borrowed seat of a site-bound license stays borrowed until its proof ends.",
        ..action(ActionId::ReturnSeat, "Return seat", "Return", "returnSession")
    },
    Action {
        subject: Subject::Seat,
        effect: "A job that is still waiting loses its position in the queue. If it has started since, it loses its seat.",
        ..action(ActionId::LeaveQueue, "Leave queue", "Leave queue", "returnSession")
    },
    Action {
        subject: Subject::Seat,
        fields: &[field(
            "even_borrowed",
            "Even if it is borrowed",
            Kind::Flag,
            "The borrower's proof stays valid until it expires. This does not work for a site-bound license.",
        )],
        effect: "A held seat goes to the next client in the queue at once, and its program only stops at its next \
            heartbeat. A waiting job loses its position.",
        confirm: Confirm::Name,
        ..action(ActionId::ReleaseSeat, "Release seat", "Release", "releaseSession")
    },
    Action {
        subject: Subject::Item("seats", name!(SeatType.product)),
        fields: &[
            field("for", "For", Kind::Principal, "user:NAME or group:NAME"),
            field("seats", "Seats", Kind::Number, "0 removes the reservation."),
        ],
        effect: "Reserved seats are not available to anyone else.",
        then: NextStep::Page("seat-type"),
        overwrites: false,
        ..action(ActionId::ReserveSeats, "Reserve seats", "Reserve", "reserveSeats")
    },
    Action {
        subject: Subject::Item("seats", name!(SeatType.product)),
        fields: &[
            field("for", "For", Kind::Principal, "user:NAME or group:NAME. A group's limit is for its members' total."),
            field(
                "tokens",
                "Tokens",
                Kind::Number,
                "Licensed seats, or seats of the bound server. 0 removes the limit.",
            ),
        ],
        effect: "Jobs beyond the limit wait, and others pass them. Running jobs are not stopped.",
        then: NextStep::Page("seat-type"),
        overwrites: false,
        ..action(ActionId::LimitTokens, "Limit a user or group", "Limit tokens", "limitSeats")
    },
    Action {
        subject: Subject::Item("seats", name!(SeatType.product)),
        fields: &[field("user", "User", Kind::Name, "")],
        effect: "All jobs of this user that wait for this seat type are cancelled. Running jobs continue.",
        confirm: Confirm::Preview,
        body: |seat_type, _| json!({"type": seat_type}).to_string(),
        then: NextStep::Page("seat-type"),
        ..action(ActionId::CancelWaiting, "Cancel a user's waiting jobs", "Cancel waiting jobs", "cancelWaiting")
    },
    Action {
        subject: Subject::SeatRules,
        fields: SEAT_RULES,
        effect: "The limits apply to new and waiting jobs, and denying a user cancels their waiting jobs. Seats that \
                 are already held are not affected.",
        then: NextStep::Page("seat-type"),
        ..action(ActionId::LimitSeats, "Set limits", "Set limits", "setSeatRules")
    },
    Action {
        subject: Subject::New,
        fields: &[
            field("type", "Seat type", Kind::Name, "The name that jobs will use."),
            SOURCE,
            FEATURE,
            SPARE,
            RESERVATIONS,
        ],
        effect: "Jobs wait in the queue until the other license server has a free seat.",
        flow: Flow::Binding,
        ..action(ActionId::BindSeats, "Bind seat type", "Bind a seat type", "bindSeats")
    },
    Action {
        subject: Subject::SeatBinding,
        fields: &[SOURCE, FEATURE, SPARE, RESERVATIONS],
        effect: "Seats that are already held are not affected.",
        then: NextStep::Page("seat-type"),
        ..action(ActionId::RebindSeats, "Change binding", "Change binding", "bindSeats")
    },
    Action {
        subject: Subject::Item("seats", name!(SeatType.product)),
        effect: "No more seats are granted. Running jobs keep theirs, and the type is removed when the last one ends.",
        confirm: Confirm::Name,
        ..action(ActionId::UnbindSeats, "Unbind seat type", "Unbind", "unbindSeats")
    },
];

const JOURNAL: &[Action] = &[Action {
    effect: "With this file you can later check that the journal was not rewritten: quartermaster journal verify \
         --checkpoint FILE",
    then: NextStep::SignedPosition,
    ..action(ActionId::SignedPosition, "Download signed position", "Signed position", "signPosition")
}];

const CLUSTER: &[Action] = &[
    Action {
        effect: "The file contains all of the cluster's data, including password hashes. A download does not count \
             as the cluster's last verified backup. Verify it after saving: \
             quartermaster backup verify FILE --ca ca.pem",
        then: NextStep::Download("backup"),
        ..action(ActionId::BackUp, "Download backup", "Back up now", "getBackup")
    },
    Action {
        subject: Subject::Member,
        effect: "The node becomes a voter and counts toward the majority.",
        ..action(ActionId::PromoteNode, "Promote node", "Promote", "promote")
    },
    Action {
        subject: Subject::Member,
        effect: "Leadership moves to this node. Writes pause briefly.",
        body: |node, _| json!({"node": node.parse::<u64>().ok()}).to_string(),
        ..action(ActionId::HandOver, "Make leader", "Make leader", "transferLeader")
    },
    Action {
        subject: Subject::Member,
        effect: "The node leaves the cluster permanently. The machine can rejoin only as a new node with an empty \
             disk.",
        confirm: Confirm::Name,
        ..action(ActionId::RemoveNode, "Remove node", "Remove", "removeMember")
    },
    Action {
        subject: Subject::Cluster,
        effect: "The cluster switches to the latest rules version. Nodes cannot be downgraded afterwards.",
        confirm: Confirm::Name,
        ..action(ActionId::Finalize, "Finalize upgrade", "Finalize upgrade", "upgradeRules")
    },
];

const PROVIDER: Field = field("provider", "Provider", Kind::Name, "Its name in the nodes' configuration.");

const PEOPLE: &[Action] = &[
    Action {
        fields: &[NAME, PASSWORD, ROLES, ONLY_SLAVE, ONLY_SOURCE],
        effect: "You can grant only permissions that you hold.",
        flow: Flow::NewUser,
        ..action(ActionId::CreateUser, "Create user", "New user", "createUser")
    },
    Action {
        subject: USER,
        fields: &[ROLES, ONLY_SLAVE, ONLY_SOURCE, field(name!(User.disabled), "Disabled", Kind::Flag, "")],
        effect: "The change takes effect immediately, including for existing tokens.",
        then: NextStep::Page("user"),
        ..edit(ActionId::EditUser, "Edit user", "Edit", "editUser")
    },
    Action {
        subject: USER,
        fields: &[PASSWORD, field(password::END_TOKENS, "API tokens", Kind::EndTokens, "")],
        effect: "This ends the user's other sign-ins, and clears their lockouts. A seat only ends if a warning here says so. \
            To end all of a user's seats and waiting jobs, disable the user.",
        then: NextStep::Page("user"),
        flow: Flow::Password,
        ..action(ActionId::SetPassword, "Set password", "Set password", "setPassword")
    },
    Action {
        subject: USER,
        effect: "The user can sign in again immediately, from any address.",
        then: NextStep::Page("user"),
        ..action(ActionId::UnlockUser, "Unlock user", "Unlock", "unlockUser")
    },
    Action {
        subject: USER,
        effect: "The account is deleted, and its tokens are revoked. Its actions remain in the journal. A person who is not \
            disabled gets a new account at their next sign-in.",
        confirm: Confirm::Name,
        ..action(ActionId::DeleteUser, "Delete user", "Delete", "deleteUser")
    },
    Action {
        fields: &[
            field("label", "Label", Kind::Line, ""),
            field("user", "User", Kind::User, "By default, the token is for yourself."),
            field(
                "ttl_ms",
                "Valid for",
                Kind::SpanOrNull,
                "For example, 12h or 90d, and at most 366d. By default, a person's token \
                lasts 30d, and the token of an account without a password renews.",
            ),
            field(
                "renewing",
                "Renewing",
                Kind::Flag,
                "That time counts from each use, so the token lasts for as long as it is used.",
            ),
        ],
        effect: "A token has the permissions of its user. It is shown only once.",
        then: NextStep::Token,
        flow: Flow::Token,
        ..action(ActionId::CreateToken, "Create token", "New token", "createToken")
    },
    Action {
        subject: Subject::Token,
        effect: "Requests with this token are rejected from now on.",
        confirm: Confirm::Name,
        ..action(ActionId::RevokeToken, "Revoke token", "Revoke", "deleteToken")
    },
    Action {
        subject: Subject::New,
        fields: &[NAME, RIGHTS],
        effect: "A role is a set of permissions that you can give to users and groups.",
        ..action(ActionId::CreateRole, "Create role", "New role", "putRole")
    },
    Action {
        subject: Subject::Item("roles", name!(Role.name)),
        fields: &[RIGHTS],
        effect: "The change takes effect immediately for everyone with this role.",
        ..edit(ActionId::EditRole, "Edit role", "Edit", "putRole")
    },
    Action {
        subject: Subject::Item("roles", name!(Role.name)),
        effect: "Only a role that is not in use can be deleted.",
        confirm: Confirm::Name,
        ..action(ActionId::DeleteRole, "Delete role", "Delete", "deleteRole")
    },
    Action {
        subject: Subject::New,
        fields: &[NAME, ROLES, MEMBERS],
        effect: "Members have the group's roles in addition to their own.",
        ..action(ActionId::CreateUserGroup, "Create group", "New group", "putUserGroup")
    },
    Action {
        subject: Subject::Item("user-groups", name!(UserGroup.name)),
        fields: &[ROLES, MEMBERS],
        effect: "Members have the group's roles in addition to their own. People whom a link admits stay members.",
        flow: Flow::Members,
        confirm: Confirm::Preview,
        ..edit(ActionId::EditUserGroup, "Edit group", "Edit", "putUserGroup")
    },
    Action {
        subject: Subject::Item("user-groups", name!(UserGroup.name)),
        effect: "The members keep their accounts, but lose the group's roles, reservations and places on allow lists. \
            People whom only its links admit also lose their tokens and seats.",
        confirm: Confirm::Name,
        ..action(ActionId::DeleteUserGroup, "Delete group", "Delete", "deleteUserGroup")
    },
    Action {
        subject: USER,
        fields: &[
            field(
                name!(User.trust),
                "Rules",
                Kind::TrustRules,
                "One on each line, such as gitlab: project_id=42 ref=main",
            ),
            field(
                name!(User.intended_trust),
                "Broad on purpose",
                Kind::TrustRules,
                "Repeat a rule here if it is meant to admit jobs without identifying their project.",
            ),
        ],
        effect: "A job can sign in as this user if its ID token has all claims of one line. Each further line widens access.",
        confirm: Confirm::Preview,
        body: |_, fields| {
            serde_json::json!({"rules": fields["trust"], "intended": fields["intended_trust"]}).to_string()
        },
        then: NextStep::Page("user"),
        ..edit(ActionId::EditTrust, "Edit trust rules", "Trust rules", "setTrust")
    },
    Action {
        subject: Subject::Item("user-groups", name!(UserGroup.name)),
        fields: &[field(
            name!(UserGroup.links),
            "Links",
            Kind::GroupLinks,
            "One on each line, such as corp: engineers",
        )],
        effect: "The people in these groups of a provider can sign in as members. Those who lose their last link also lose \
            their tokens and seats.",
        confirm: Confirm::Preview,
        ..edit(ActionId::EditLinks, "Edit links", "Links", "setLinks")
    },
    Action {
        subject: USER,
        fields: &[
            PROVIDER,
            field("subject", "Subject", Kind::Name, "The person's sub claim, which a refused sign-in shows."),
        ],
        effect: "This person takes over the account, with its roles and seats. Its password stops working, and its API \
            tokens expire within 30 days.",
        confirm: Confirm::Name,
        then: NextStep::Page("user"),
        ..action(ActionId::AttachIdentity, "Attach identity", "Attach identity", "attachIdentity")
    },
    Action {
        fields: &[field("from_issuer", "Old issuer", Kind::Name, "As shown on a person's page."), PROVIDER],
        effect: "Each account goes to whoever has its subject at this provider. Use this only if the subjects are unchanged.",
        ..action(ActionId::MovePeople, "Move people to a new issuer", "Move people", "movePeople")
    },
];

const CHANGES_OF_SETTINGS: &[Action] = &[
    Action {
        subject: Subject::Settings,
        confirm: Confirm::Preview,
        fields: SETTINGS,
        effect: "These settings apply to the whole cluster. Enter durations as 30s, 15m, 12h or 7d.",
        flow: Flow::Settings,
        ..edit(ActionId::EditSettings, "Edit settings", "Edit", "changeSettings")
    },
    Action {
        subject: Subject::Policy,
        fields: &[field("choice", "Choice", Kind::Choice, "")],
        effect: "Policies select the behavior in cases where a vendor's product differs from its documentation.",
        ..action(ActionId::SetPolicy, "Set policy", "Change", "setPolicy")
    },
];

#[cfg(test)]
mod tests {
    use strum::VariantArray as _;

    use super::*;

    #[test]
    fn every_id_has_one_row() {
        for id in ActionId::VARIANTS {
            assert_eq!(all().filter(|(_, action)| action.id == *id).count(), 1, "the rows of {id:?}");
        }
    }

    /// Every other form can show its warnings between its input and its confirmation.
    #[test]
    fn a_form_with_a_password_can_be_previewed_before_any_input() {
        let mut values = super::super::Values::default();
        password::fill_in_any(&mut values);
        for (_, action) in all().filter(|(_, action)| action.fields.iter().any(|field| field.kind == Kind::Password)) {
            let is_new = action.subject == Subject::None;
            assert!(
                action.confirm == Confirm::No && (is_new || action.call("ann", &values).is_ok()),
                "{:?}",
                action.id
            );
        }
    }
}
