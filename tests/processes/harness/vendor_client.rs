//! Runs a vendor's own client, unchanged, against a cluster: scripts in `tests/clients`, libraries where
//! `scripts/setup` put them.

use std::path::Path;

use quartermaster_testkit::{Command, client_library};

use crate::harness::node::Node;
use crate::harness::{ADMIN, Cluster, PASSWORD};

/// Runs `tests/clients/{script}` against all nodes, and asserts that it succeeds. `package` names the library, such as
/// `splunk-sdk-2.1.1`, and begins with `js-` for JavaScript.
///
/// The script receives `QM_URLS` (comma-separated), `QM_USER` and `QM_PASSWORD`, and checks the responses itself.
#[track_caller]
pub(crate) fn run(package: &'static str, script: &str, cluster: &Cluster, environment: &[(&str, &str)]) {
    command(package, script, cluster).envs(environment).run().succeeds();
}

/// Returns the command that [`run`] runs.
pub(crate) fn command(package: &'static str, script: &str, cluster: &Cluster) -> Command {
    let library = client_library(package);
    let interpreter = if package.starts_with("js-") {
        Command::new("node").env("NODE_PATH", library.join("node_modules"))
    } else {
        Command::new("python3").env("PYTHONPATH", library)
    };

    let urls: Vec<String> = cluster.nodes.iter().map(Node::url).collect();
    interpreter
        .arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/clients").join(script))
        .env("QM_URLS", urls.join(","))
        .env("QM_USER", ADMIN)
        .env("QM_PASSWORD", PASSWORD)
}
