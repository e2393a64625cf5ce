//! Every action of the console, by screen.

use quartermaster_api::fields::name;
use serde_json::json;

use super::action::{Action, Confirm, Then, action};
use super::field::{Field, Kind, field};
use super::subject::Subject;
use crate::api::plain;

/// An action and its screen.
pub(super) fn find(id: &str) -> Option<(&'static str, &'static Action)> {
    let screens = [
        ("licenses", LICENSES),
        ("pools", POOLS),
        ("usage", USAGE),
        ("seats", SEATS),
        ("sources", SOURCES),
        ("journal", JOURNAL),
        ("cluster", CLUSTER),
        ("people", PEOPLE),
        ("settings", CHANGES_OF_SETTINGS),
    ];
    screens.into_iter().find_map(|(screen, actions)| Some((screen, actions.iter().find(|action| action.id == id)?)))
}

const LICENSE: Subject = Subject::Item("licenses", name!(License.label));
const SLAVE: Subject = Subject::Item("slaves", name!(Slave.label));
const USER: Subject = Subject::Item("users", name!(User.name));

const NAME: Field = field("name", "Name", Kind::Name, "");
const QUOTA: Field = field("quota", "Quota", Kind::Name, "A day, such as 500GB. MAX is what the other pools leave.");
const SLAVES: Field =
    field("slaves", "Slaves", Kind::Slaves, "A label or a GUID on each line. * takes all that no pool names.");
const DESCRIPTION: Field = field("description", "Description", Kind::Text, "");
const PASSWORD: Field = field(
    "password",
    "Password",
    Kind::Password,
    "Leave it empty to get a one-time password, which the user replaces at the first sign-in.",
);
const LICENSE_FILE: Field = field("text", "License file", Kind::Document, "");
const TO_POOL: Field = field("name", "To pool", Kind::Pool, "");
const MOVING: &str = "The next reports count in the new pool. What was used today stays where it was counted.";
const ROLES: Field = field(name!(User.roles), "Roles", Kind::Roles, "");
const RIGHTS: Field = field(name!(Role.rights), "Rights", Kind::Rights, "");
const MEMBERS: Field = field(name!(UserGroup.members), "Members", Kind::Names, "A user on each line.");
const ONLY_SLAVE: Field =
    field(name!(User.slave), "Reports only for", Kind::NameOrNull, "A slave's GUID. Empty: any slave.");
const ONLY_SOURCE: Field = field(
    name!(User.source),
    "Watches only",
    Kind::NameOrNull,
    "A source's name. Unless it has a slave, too, the user may then report no usage.",
);

pub(crate) const SEAT_RULES: &[Field] = &[
    field(
        name!(SeatRules.allow),
        "Allowed",
        Kind::NamesOrNull,
        "user:NAME or group:NAME on each line. Empty: everybody.",
    ),
    field(name!(SeatRules.deny), "Denied", Kind::Names, "user:NAME or group:NAME on each line."),
    field(name!(SeatRules.per_user), "Seats per user", Kind::NumberOrNull, "Empty: no limit."),
    field(name!(SeatRules.per_address), "Seats per address", Kind::NumberOrNull, "Empty: no limit."),
    field(name!(SeatRules.lease_ms), "Lease", Kind::Span, "How long a session lives without a heartbeat, such as 5m."),
    field(name!(SeatRules.place_ms), "Place in the queue", Kind::Span, "How long it is kept without a heartbeat."),
    field(name!(SeatRules.borrow_seats), "Seats to borrow", Kind::Number, ""),
    field(name!(SeatRules.borrow_ms), "Longest borrow", Kind::Span, ""),
];

pub(crate) const SETTINGS: &[Field] = &[
    field(name!(Settings.zone), "Time zone", Kind::Name, "Such as Europe/Berlin. Its midnight ends the license day."),
    field(
        name!(Settings.retention_days),
        "Days of usage records",
        Kind::Number,
        "Older records are dropped permanently.",
    ),
    field(
        name!(Settings.retention_bytes),
        "Room for usage records",
        Kind::Bytes,
        "Above this, the oldest day is dropped permanently.",
    ),
    field(name!(Settings.report_interval_ms), "Slaves report every", Kind::Span, ""),
    field(name!(Settings.silent_after_ms), "A slave is silent after", Kind::Span, ""),
    field(
        name!(Settings.squash_threshold),
        "Squash threshold",
        Kind::Number,
        "A report with more rows loses its hosts and sources.",
    ),
    field(name!(Settings.lockout_failures), "Wrong passwords until a lock-out", Kind::Number, ""),
    field(name!(Settings.lockout_ms), "A lock-out lasts", Kind::Span, ""),
    field(name!(Settings.session_ms), "A login lasts", Kind::Span, ""),
    field(name!(Settings.backup_every_ms), "Back up every", Kind::Span, "0: no scheduled backups."),
    field(name!(Settings.backup_keep), "Backups kept by each node", Kind::Number, ""),
];

const LICENSES: &[Action] = &[
    Action {
        fields: &[LICENSE_FILE],
        effect: "A license in any of the known formats, signed with a trusted key. You see what it changes before \
                 it is installed.",
        confirm: Confirm::Preview,
        replays: true,
        body: |_, fields| plain(&fields["text"]),
        ..action("install-license", "Install license", "Install", "installLicense")
    },
    Action {
        subject: LICENSE,
        fields: &[LICENSE_FILE],
        effect: "Choose the license that follows this one. You see what changes when it starts, and how the last \
                 days would have been with it alone. The old one counts until it expires.",
        confirm: Confirm::Preview,
        replays: true,
        body: |_, fields| plain(&fields["text"]),
        ..action("renew-license", "Renew license", "Renew", "installLicense")
    },
    Action {
        subject: LICENSE,
        effect: "What it gives stops counting at once. Only its file can bring it back.",
        confirm: Confirm::Name,
        replays: true,
        ..action("remove-license", "Remove license", "Remove", "removeLicense")
    },
    Action {
        subject: LICENSE,
        effect: "It is removed, and can never be installed in this cluster again.",
        confirm: Confirm::Name,
        replays: true,
        ..action("revoke-license", "Revoke license", "Revoke", "revokeLicense")
    },
    Action {
        subject: LICENSE,
        effect: "The document as it was installed.",
        then: Then::Download("license"),
        ..action("license-text", "Download license", "Download", "getLicenseText")
    },
    Action {
        subject: Subject::Item("groups", name!(Group.name)),
        effect: "From now on, usage counts against the stacks and pools of this group alone.",
        confirm: Confirm::Preview,
        ..action("activate-group", "Activate group", "Activate", "activateGroup")
    },
    Action {
        fields: &[field("public_key", "Public key file", Kind::Document, ""), field("label", "Label", Kind::Line, "")],
        effect: "Licenses that are signed with this key can be installed, and are valid.",
        ..action("trust-key", "Trust key", "Trust a key", "trustKey")
    },
    Action {
        subject: Subject::Item("keys", name!(Key.label)),
        effect: "Every license that this key has signed stops counting at once.",
        confirm: Confirm::Name,
        ..action("distrust-key", "Distrust key", "Distrust", "distrustKey")
    },
];

const POOLS: &[Action] = &[
    Action {
        fields: &[NAME, field("stack", "Stack", Kind::Stack, ""), QUOTA, SLAVES, DESCRIPTION],
        effect: "A pool gives some slaves a share of a stack's daily volume.",
        ..action("create-pool", "Create pool", "New pool", "createPool")
    },
    Action {
        subject: Subject::Pool,
        fields: &[QUOTA, SLAVES, DESCRIPTION],
        effect: "You see what changes before it is saved. A new quota holds for all of today.",
        confirm: Confirm::Preview,
        replays: true,
        then: Then::Page("pool"),
        ..action("edit-pool", "Edit pool", "Edit", "editPool")
    },
    Action {
        subject: Subject::Pool,
        effect: "Its slaves go to the pool that takes all others. Without such a pool they are in none.",
        confirm: Confirm::Name,
        replays: true,
        ..action("delete-pool", "Delete pool", "Delete", "deletePool")
    },
    Action {
        subject: SLAVE,
        fields: &[TO_POOL],
        effect: MOVING,
        body: |slave, _| json!({"slaves": [slave]}).to_string(),
        then: Then::Page("slave"),
        ..action("move-slave", "Move slave", "Move", "moveSlaves")
    },
    Action {
        subject: Subject::Item("pools", name!(Pool.name)),
        fields: &[field("moved", "Slaves", Kind::PoolSlaves, "The largest come first."), TO_POOL],
        effect: MOVING,
        body: |_, fields| json!({"slaves": fields["moved"]}).to_string(),
        then: Then::Page("pool"),
        ..action("move-slaves", "Move slaves", "Move slaves", "moveSlaves")
    },
    Action {
        subject: SLAVE,
        fields: &[field(name!(Slave.label), "Label", Kind::Name, "")],
        effect: "Lists and messages call the slave by its label.",
        then: Then::Page("slave"),
        ..action("label-slave", "Label slave", "Label", "editSlave")
    },
    Action {
        subject: SLAVE,
        effect: "The cluster forgets it, with its warnings and which of its reports were counted. Do this only for \
                 a slave that will not come back.",
        confirm: Confirm::Name,
        ..action("forget-slave", "Forget slave", "Forget", "forgetSlave")
    },
];

const SOURCES: &[Action] = &[Action {
    subject: Subject::Item("sources", name!(Source.name)),
    effect: "The cluster forgets it and its history. Take it out of its agent's settings first, or it comes back.",
    confirm: Confirm::Name,
    ..action("forget-source", "Forget source", "Forget", "forgetSource")
}];

const USAGE: &[Action] = &[Action {
    subject: Subject::Year,
    fields: &[
        field("from", "First day", Kind::Date, ""),
        field("to", "Last day", Kind::Date, ""),
        field(
            "short_excerpt",
            "Short excerpt",
            Kind::Flag,
            "A smaller file. It cannot be checked against later positions.",
        ),
    ],
    effect: "One signed file with what was owned and used on each day. Anybody with the cluster's ca.pem can \
                 check it: quartermaster report verify FILE --ca ca.pem",
    then: Then::Download("report"),
    ..action("true-up", "Download true-up report", "True-up report", "trueUpReport")
}];

const SEATS: &[Action] = &[
    Action {
        subject: Subject::Seat,
        fields: &[field(
            "even_borrowed",
            "Even if it is borrowed",
            Kind::Flag,
            "Its proof stays valid until it expires.",
        )],
        effect: "The session ends at once, and its seat goes to the next in the queue.",
        confirm: Confirm::Name,
        ..action("release-seat", "Release seat", "Release", "releaseSession")
    },
    Action {
        subject: Subject::Item("seats", name!(SeatType.product)),
        fields: &[
            field("for", "For", Kind::Name, "user:NAME or group:NAME"),
            field("seats", "Seats", Kind::Number, "0 removes the reservation."),
        ],
        effect: "Nobody else gets the seats that are reserved.",
        then: Then::Page("seat-type"),
        ..action("reserve-seats", "Reserve seats", "Reserve", "reserveSeats")
    },
    Action {
        subject: Subject::SeatRules,
        fields: SEAT_RULES,
        effect: "They hold for new requests. Seats that are held stay.",
        then: Then::Page("seat-type"),
        ..action("limit-seats", "Set limits", "Set limits", "setSeatRules")
    },
];

const JOURNAL: &[Action] = &[Action {
    effect: "Whoever keeps this file can tell later whether history was rewritten: quartermaster journal verify \
                 --checkpoint FILE",
    then: Then::Download("position"),
    ..action("signed-position", "Download signed position", "Signed position", "signPosition")
}];

const CLUSTER: &[Action] = &[
    Action {
        effect: "The file has everything that the cluster holds, password hashes too. Check it once it is saved: \
                 quartermaster backup verify FILE --ca ca.pem",
        then: Then::Download("backup"),
        ..action("back-up", "Download backup", "Back up now", "getBackup")
    },
    Action {
        subject: Subject::Member,
        effect: "It becomes a voter, and counts for the majority from then on.",
        ..action("promote-node", "Promote node", "Promote", "promote")
    },
    Action {
        subject: Subject::Member,
        effect: "The leader hands over to this node. Writes wait for a moment.",
        body: |node, _| json!({"node": node.parse::<u64>().ok()}).to_string(),
        ..action("hand-over", "Make leader", "Make leader", "transferLeader")
    },
    Action {
        subject: Subject::Member,
        effect: "It leaves the cluster permanently. The machine can only come back with an empty disk and a new \
                 ticket.",
        confirm: Confirm::Name,
        ..action("remove-node", "Remove node", "Remove", "removeMember")
    },
    Action {
        subject: Subject::Cluster,
        effect: "The cluster adopts the newest rules. No node can go back to an older version afterwards.",
        confirm: Confirm::Name,
        ..action("finalize", "Finalize upgrade", "Finalize upgrade", "upgradeRules")
    },
];

const PEOPLE: &[Action] = &[
    Action {
        fields: &[NAME, PASSWORD, ROLES, ONLY_SLAVE, ONLY_SOURCE],
        effect: "You can only give rights that you have yourself.",
        ..action("create-user", "Create user", "New user", "createUser")
    },
    Action {
        subject: USER,
        fields: &[ROLES, ONLY_SLAVE, ONLY_SOURCE, field(name!(User.disabled), "Disabled", Kind::Flag, "")],
        effect: "The change holds at once, also for tokens.",
        then: Then::Page("user"),
        ..action("edit-user", "Edit user", "Edit", "editUser")
    },
    Action {
        subject: USER,
        fields: &[PASSWORD],
        effect: "This revokes the user's logins and lifts their lock-outs. API tokens stay.",
        then: Then::Page("user"),
        ..action("set-password", "Set password", "Set password", "setPassword")
    },
    Action {
        subject: USER,
        effect: "The user can sign in again at once, from every address.",
        then: Then::Page("user"),
        ..action("unlock-user", "Unlock user", "Unlock", "unlockUser")
    },
    Action {
        subject: USER,
        effect: "The account is deleted, and its tokens are revoked. The journal keeps what it did.",
        confirm: Confirm::Name,
        ..action("delete-user", "Delete user", "Delete", "deleteUser")
    },
    Action {
        fields: &[
            field("label", "Label", Kind::Line, ""),
            field("user", "User", Kind::NameOrNull, "Empty: yourself."),
            field("ttl_ms", "Valid for", Kind::Span, "Such as 12h or 90d; 366d at most."),
        ],
        effect: "A token has the rights of its user. It is shown once.",
        then: Then::Token,
        ..action(super::token::ACTION, "Create token", "New token", "createToken")
    },
    Action {
        subject: Subject::Token,
        effect: "Whatever uses this token is refused from now on.",
        confirm: Confirm::Name,
        ..action("revoke-token", "Revoke token", "Revoke", "deleteToken")
    },
    Action {
        subject: Subject::New("roles"),
        fields: &[NAME, RIGHTS],
        effect: "A role is a set of rights that you can give to users and groups.",
        ..action("create-role", "Create role", "New role", "putRole")
    },
    Action {
        subject: Subject::Item("roles", name!(Role.name)),
        fields: &[RIGHTS],
        effect: "The change holds at once for everybody with this role.",
        ..action("edit-role", "Edit role", "Edit", "putRole")
    },
    Action {
        subject: Subject::Item("roles", name!(Role.name)),
        effect: "Only a role that nobody has can be deleted.",
        confirm: Confirm::Name,
        ..action("delete-role", "Delete role", "Delete", "deleteRole")
    },
    Action {
        subject: Subject::New("user-groups"),
        fields: &[NAME, ROLES, MEMBERS],
        effect: "Members have the group's roles besides their own.",
        ..action("create-user-group", "Create group", "New group", "putUserGroup")
    },
    Action {
        subject: Subject::Item("user-groups", name!(UserGroup.name)),
        fields: &[ROLES, MEMBERS],
        effect: "Members have the group's roles besides their own.",
        confirm: Confirm::Preview,
        ..action("edit-user-group", "Edit group", "Edit", "putUserGroup")
    },
    Action {
        subject: Subject::Item("user-groups", name!(UserGroup.name)),
        effect: "Its members stay, and lose the group's roles.",
        confirm: Confirm::Name,
        ..action("delete-user-group", "Delete group", "Delete", "deleteUserGroup")
    },
];

const CHANGES_OF_SETTINGS: &[Action] = &[
    Action {
        subject: Subject::Settings,
        confirm: Confirm::Preview,
        fields: SETTINGS,
        effect: "They hold for the whole cluster. Write times as 30s, 15m, 12h or 7d.",
        ..action("edit-settings", "Edit settings", "Edit", "changeSettings")
    },
    Action {
        subject: Subject::Policy,
        fields: &[field("choice", "Choice", Kind::Choice, "")],
        effect: "A policy decides where a vendor's product and its documentation differ.",
        ..action("set-policy", "Set policy", "Change", "setPolicy")
    },
];
