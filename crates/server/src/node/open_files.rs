//! The limit of open files: a node whose databases cannot open one more file ends, so connections must leave them enough.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// As many as are ever asked for, where the system sets no limit.
const MOST: u64 = 1 << 20;
/// What is kept for the two databases (256 files each), a third one that a snapshot brings, the other nodes, and the
/// node's own files.
const RESERVED: u64 = 896;
/// Connections that are accepted however low the limit is.
const LEAST_CONNECTIONS: usize = 64;

/// Raises the soft limit, often 1,024, to the hard one. Gives the limit that holds now.
pub(super) fn raise_limit() -> u64 {
    let limit = getrlimit(Resource::Nofile);
    let wanted = limit.maximum.unwrap_or(MOST).min(MOST);
    if limit.current.is_some_and(|current| current < wanted)
        && let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), maximum: limit.maximum })
    {
        tracing::warn!(%error, "the limit of open files could not be raised");
    }
    getrlimit(Resource::Nofile).current.unwrap_or(MOST)
}

/// How many connections fit beside the node's own files: at most as many as are configured.
pub(super) fn connections(configured: usize, files: u64) -> usize {
    let room = usize::try_from(files.saturating_sub(RESERVED)).unwrap_or(usize::MAX);
    configured.min(room.max(LEAST_CONNECTIONS))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_leave_the_databases_their_files() {
        assert_eq!(connections(4_096, 1 << 19), 4_096);
        assert_eq!(connections(4_096, 1_024), 128);
        assert_eq!(connections(4_096, 256), 64);
        assert_eq!(connections(10, 1_024), 10);
    }
}
