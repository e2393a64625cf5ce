//! The output of `--dry-run`.

pub(super) mod changes;
pub(super) mod replay;
