//! Manages the limit on open files. A node fails if its databases cannot open a file, so client connections must not
//! use up all descriptors.

/// Descriptors reserved for the two databases (256 each), a third one while a snapshot is received, connections to
/// peers, and the node's own files.
const RESERVED: u64 = 896;
/// Minimum number of connections, however low the limit is.
const MIN_CONNECTIONS: usize = 64;
/// Minimum default for one address, which may be a proxy or a NAT gateway.
const MIN_CONNECTIONS_PER_ADDRESS: usize = 1_024;

/// Returns the configured connection limit, lowered if necessary to leave the reserved descriptors free.
pub(super) fn connections(configured: usize, file_limit: u64) -> usize {
    let available = usize::try_from(file_limit.saturating_sub(RESERVED)).unwrap_or(usize::MAX);
    configured.min(available.max(MIN_CONNECTIONS))
}

/// Returns the default limit for one address.
pub(super) fn share_of_address(connections: usize) -> usize {
    (connections / 4).max(MIN_CONNECTIONS_PER_ADDRESS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connection_limit_leaves_descriptors_for_the_databases() {
        assert_eq!(connections(4_096, 1 << 19), 4_096);
        assert_eq!(connections(4_096, 1_024), 128);
        assert_eq!(connections(4_096, 256), 64);
        assert_eq!(connections(10, 1_024), 10);
    }
}
