//! The kinds of records, each with its name, its hash chain and the rule that explains it.

use serde::{Deserialize, Serialize};

/// The hash chain that a record belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Class {
    /// Records that are kept forever.
    Audit,
    /// Records that are kept until an age or size limit is reached. Each day's records form a separate chain, and are
    /// authenticated by storing the head of that chain in the audit chain.
    Bulk,
}

/// Defines [`CommandKind`] from a table.
macro_rules! kinds {
    ($($kind:ident, $name:literal, $class:ident, $rule:literal;)*) => {
        /// What caused a record: a command, or a deadline such as the end of a day.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        pub enum CommandKind {
            $(#[doc = $rule] $kind,)*
        }

        impl CommandKind {
            /// All kinds, in their stored order.
            pub const ALL: &[CommandKind] = &[$(CommandKind::$kind,)*];

            /// Returns the kind's name as it appears in the journal, the CLI and the metrics.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(CommandKind::$kind => $name,)*
                }
            }

            /// Returns the chain that records of this kind normally belong to. An audit record that an account repeats
            /// too often goes into the bulk chain instead.
            #[must_use]
            pub const fn class(self) -> Class {
                match self {
                    $(CommandKind::$kind => Class::$class,)*
                }
            }

            /// Returns the rule that `journal explain` shows for a successful record of this kind.
            #[must_use]
            pub const fn rule(self) -> &'static str {
                match self {
                    $(CommandKind::$kind => $rule,)*
                }
            }
        }
    };
}

// New rows go at the end, because a record stores the position of its kind.
kinds! {
    PassTime, "pass_time", Bulk,
        "Tokens, lockouts and tickets expire on schedule, and license days follow the cluster's time zone.";
    CloseDay, "close_day", Audit,
        "At the end of a license day, each pool and stack that is over its quota gets a warning.";
    InitCluster, "init_cluster", Audit,
        "A cluster is initialized only once, and starts with one node and one administrator.";
    ChangeSettings, "change_settings", Audit,
        "Changing the cluster's settings requires the `manage_cluster` right.";
    AdoptRules, "adopt_rules", Audit,
        "A new rules version takes effect as soon as the cluster adopts it.";
    TrustKey, "trust_key", Audit,
        "A signed license is valid only while its issuer's key is trusted.";
    DistrustKey, "distrust_key", Audit,
        "A signed license is valid only while its issuer's key is trusted.";
    InstallLicense, "install_license", Audit,
        "A license signed by a trusted key is valid from its start date until it expires.";
    RemoveLicense, "remove_license", Audit,
        "Removing a license immediately withdraws its entitlements.";
    GrantBuiltin, "grant_builtin", Audit,
        "Built-in licenses do not need to be signed by an issuer. A trial can be started only once.";
    ActivateGroup, "activate_group", Audit,
        "Only one license group is active at a time, and usage counts against its pools.";
    CreatePool, "create_pool", Audit,
        "The combined quota of a stack's pools cannot exceed the stack's quota.";
    EditPool, "edit_pool", Audit,
        "The combined quota of a stack's pools cannot exceed the stack's quota.";
    DeletePool, "delete_pool", Audit,
        "Deleting a pool returns its quota to the stack. Usage already reported still counts against the stack.";
    ReportUsage, "report_usage", Bulk,
        "Each usage report is counted once against the slave's pool for that license day, even if over quota.";
    EditSlave, "edit_slave", Audit,
        "Labeling a slave requires the `edit_pools` right.";
    ForgetSlave, "forget_slave", Audit,
        "A slave can be removed only if it has reported no usage on the current day.";
    CreateUser, "create_user", Audit,
        "Administrators can grant only rights that they have themselves.";
    EditUser, "edit_user", Audit,
        "Administrators can grant only rights that they have themselves.";
    ChangePassword, "change_password", Audit,
        "Users can change their own password. Changing another user's password requires the `manage_users` right.";
    DeleteUser, "delete_user", Audit,
        "Deleting a user also revokes their tokens.";
    PutRole, "put_role", Audit,
        "Administrators can add a right to a role only if they have that right themselves.";
    DeleteRole, "delete_role", Audit,
        "A role can be deleted only if it is not in use.";
    CreateToken, "create_token", Audit,
        "A token acts on behalf of its owner until it expires or is revoked.";
    RevokeToken, "revoke_token", Audit,
        "A token acts on behalf of its owner until it expires or is revoked.";
    LockOut, "lock_out", Audit,
        "After too many failed logins from one address, the user is temporarily blocked from that address.";
    CreateTicket, "create_ticket", Audit,
        "A node needs a single-use ticket to join the cluster.";
    RevokeTicket, "revoke_ticket", Audit,
        "A node needs a single-use ticket to join the cluster.";
    JoinNode, "join_node", Audit,
        "A node needs a single-use ticket to join the cluster.";
    RemoveNode, "remove_node", Audit,
        "Removing a node is permanent, and its id is never reused.";
    Mark, "mark", Bulk,
        "All nodes compare their state when they reach a marker record.";
    // Before rules version 7, this kind was also used when a license became valid.
    ExpireLicense, "expire_license", Audit,
        "A license is valid from its start date until it expires.";
    TakeSeat, "take_seat", Audit,
        "A seat is granted if its type's rules allow it and one is free. A client can also queue for a seat.";
    KeepSeat, "keep_seat", Bulk,
        "A heartbeat renews the lease on a seat or queue entry.";
    ClaimSeat, "claim_seat", Audit,
        "The holder of a seat can request a new seat token.";
    ReturnSeat, "return_seat", Audit,
        "Users can return their own seats or leave the queue.";
    ReleaseSeat, "release_seat", Audit,
        "Releasing another user's seat requires the `manage_seats` right.";
    BorrowSeat, "borrow_seat", Audit,
        "A seat can be borrowed within the limits set for its type, and needs no heartbeats while borrowed.";
    ReserveSeats, "reserve_seats", Audit,
        "A reserved seat is available only to the user or group it is reserved for.";
    SetSeatRules, "set_seat_rules", Audit,
        "Changing a seat type's access rules and limits requires the `manage_seats` right.";
    GrantSeats, "grant_seats", Audit,
        "Free seats go to queued clients by priority, then in the order of their seat type, within its limits.";
    ExpireSeats, "expire_seats", Audit,
        "A session or queue entry ends when its lease expires.";
    PutUserGroup, "put_user_group", Audit,
        "The members of a group inherit its roles.";
    EditUserGroup, "edit_user_group", Audit,
        "The members of a group inherit its roles.";
    DeleteUserGroup, "delete_user_group", Audit,
        "The members of a group inherit its roles.";
    SubmitJob, "ask_work", Audit,
        "A session can run one job per worker at a time.";
    CancelJob, "cancel_work", Audit,
        "A session can run one job per worker at a time.";
    CloseSession, "close_session", Audit,
        "A session that is being closed ends once its jobs have finished.";
    EndJob, "end_work", Audit,
        "A session can run one job per worker at a time.";
    SetPolicy, "set_policy", Audit,
        "Changing the cluster's settings requires the `manage_cluster` right.";
    ReplaceLicense, "replace_license", Audit,
        "A new license replaces the old ones in a single step, so they never count together.";
    StartGrant, "start_grant", Audit,
        "Built-in licenses do not need to be signed by an issuer. A trial can be started only once.";
    RevokeLicense, "revoke_license", Audit,
        "A revoked license becomes invalid and can never be installed again.";
    UnlockUser, "unlock_user", Audit,
        "Unlocking a user requires the `manage_users` right.";
    ResetAdmin, "reset_admin", Audit,
        "Anyone with the cluster's CA key can reset an administrator account.";
    SetTime, "set_time", Audit,
        "An administrator can reset cluster time to match the clocks of a majority of nodes.";
    Backup, "back_up", Audit,
        "The cluster records its backups and their outcomes.";
    RestoreCluster, "restore_cluster", Audit,
        "A restored cluster gets a new id and resumes from the last record that was backed up.";
    StartLicense, "start_license", Audit,
        "A license is valid from its start date until it expires.";
    UpdateNode, "update_node", Audit,
        "A member keeps its id and data when its addresses change, or when it stops being a standby.";
    ExtendSeats, "extend_seats", Audit,
        "Leases are extended after an outage, so that sessions and queue entries survive it.";
    MoveSlaves, "move_slaves", Audit,
        "Moving slaves into a pool also removes them from their previous pools.";
    DescribeSource, "describe_source", Audit,
        "A source only mirrors another license server's data and grants no entitlements.";
    ReadSource, "read_source", Bulk,
        "A source only mirrors another license server's data and grants no entitlements.";
    ForgetSource, "forget_source", Audit,
        "Removing a source requires the `edit_pools` right.";
    RecordTokenUse, "record_token_use", Bulk,
        "A token's last-used time is updated at most once an hour.";
    CountRefusals, "count_refusals", Audit,
        "After an account has had many refusals in one day, further ones are counted but not audited individually.";
    SetTrust, "set_trust", Audit,
        "Administrators can admit jobs and people only to rights that they have themselves.";
    SetLinks, "set_links", Audit,
        "Administrators can admit jobs and people only to rights that they have themselves.";
    SignIn, "sign_in", Audit,
        "A job signs in as the user that trusts its ID token, and a person as a member of a linked group.";
    BindSeats, "bind_seats", Audit,
        "Changing a seat type's binding requires the `manage_seats` right.";
    UnbindSeats, "unbind_seats", Audit,
        "Changing a seat type's binding requires the `manage_seats` right.";
    OpenGate, "open_gate", Audit,
        "Opening a gate requires the `edit_pools` right, and overrides all thresholds.";
    ChangeGate, "change_gate", Audit,
        "A pool's gate has the strictest state that any agent enforces.";
    CheckInAgent, "check_in_agent", Bulk,
        "A pool's gate has the strictest state that any agent enforces.";
    ForgetAgents, "forget_agents", Audit,
        "Removing an agent requires the `edit_pools` right.";
    AttachIdentity, "attach_identity", Audit,
        "Only an administrator with all rights can change whom an account belongs to.";
    MovePeople, "move_people", Audit,
        "Only an administrator with all rights can change whom an account belongs to.";
    AdjustUsage, "adjust_usage", Audit,
        "An adjustment requires the `manage_cluster` right, and cannot make usage negative.";
    ReportLateUsage, "report_late_usage", Bulk,
        "Usage for a final day is counted once toward that day's statement, and causes no warning.";
    ReportNotices, "report_notices", Bulk,
        "An agent can report missing data only for the slaves that it may report usage for.";
    LimitSeats, "limit_seats", Audit,
        "Changing a seat type's access rules and limits requires the `manage_seats` right.";
    CancelWaiting, "cancel_waiting", Audit,
        "Cancelling another user's waiting jobs requires the `manage_seats` right.";
    AcceptExpiry, "accept_expiry", Audit,
        "Accepting the expiry of a license requires the `install_licenses` right.";
    WithdrawAcceptance, "withdraw_acceptance", Audit,
        "Accepting the expiry of a license requires the `install_licenses` right.";
    CorrectUsage, "correct_usage", Audit,
        "A correction requires the `manage_cluster` right, and also `manage_trust` if it changes a slave's figure.";
    RequestPromotion, "request_promotion", Audit,
        "A request to change a member is recorded before it is carried out, so the change can still fail.";
    RequestMove, "request_move", Audit,
        "A request to change a member is recorded before it is carried out, so the change can still fail.";
    RequestRemoval, "request_removal", Audit,
        "A request to change a member is recorded before it is carried out, so the change can still fail.";
    RequestTransfer, "request_transfer", Audit,
        "A request to change a member is recorded before it is carried out, so the change can still fail.";
}
