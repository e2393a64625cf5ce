//! Chooses the nodes' setting `request_threads`. Its default depends on the machine's cores, and selects other code.

use std::env;

/// The variable that gives every node the same number of request threads. `scripts/py/local.py` reads it too.
pub(crate) const VARIABLE: &str = "QM_REQUEST_THREADS";
/// The product's default on four cores.
const SEVERAL_THREADS: usize = 3;

/// Returns the request threads of the node with this number: three if it is odd, and none if it is even, unless
/// `QM_REQUEST_THREADS` forces a value.
pub fn request_threads(node: u64) -> usize {
    match env::var(VARIABLE).unwrap_or_default().as_str() {
        "" if node.is_multiple_of(2) => 0,
        "" => SEVERAL_THREADS,
        forced => forced.parse().unwrap_or_else(|_| panic!("{VARIABLE} is not a number: {forced}")),
    }
}
