//! The names by which screens and forms refer to the actions in `actions.rs`.

use strum::IntoStaticStr;

/// Identifies an action. A variant's name is also the action's address, so renaming one breaks bookmarks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, IntoStaticStr)]
#[cfg_attr(test, derive(strum::VariantArray))]
#[strum(serialize_all = "kebab-case")]
pub(crate) enum ActionId {
    InstallLicense,
    IssueLicense,
    RenewLicense,
    ReplaceLicense,
    AcceptExpiry,
    WithdrawAcceptance,
    RemoveLicense,
    RevokeLicense,
    LicenseText,
    ActivateGroup,
    TrustKey,
    DistrustKey,
    CreatePool,
    EditPool,
    EditGate,
    OpenGate,
    CancelOpening,
    DeletePool,
    MoveSlave,
    MoveSlaves,
    LabelSlave,
    ForgetSlave,
    ForgetSource,
    CorrectDay,
    AddRefusedUsage,
    UndoCorrection,
    MoveUsage,
    UndoMove,
    DropEstimate,
    AdjustPool,
    UndoAdjustment,
    AcceptLoss,
    ReopenLoss,
    AcceptPoolLosses,
    ForgetSlaves,
    TrueUp,
    ReturnSeat,
    LeaveQueue,
    ReleaseSeat,
    ReserveSeats,
    LimitTokens,
    CancelWaiting,
    LimitSeats,
    BindSeats,
    RebindSeats,
    UnbindSeats,
    SignedPosition,
    BackUp,
    PromoteNode,
    HandOver,
    RemoveNode,
    Finalize,
    CreateUser,
    EditUser,
    SetPassword,
    UnlockUser,
    DeleteUser,
    CreateToken,
    RevokeToken,
    CreateRole,
    EditRole,
    DeleteRole,
    CreateUserGroup,
    EditUserGroup,
    DeleteUserGroup,
    EditTrust,
    EditLinks,
    AttachIdentity,
    MovePeople,
    EditSettings,
    SetPolicy,
}

impl ActionId {
    /// Returns the action's name under `/ui/do/`, such as `edit-pool`.
    pub(crate) fn name(self) -> &'static str {
        self.into()
    }
}
