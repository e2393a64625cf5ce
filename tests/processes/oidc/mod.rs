//! Signing in with OpenID Connect on real nodes.

mod expired;
mod jobs;
mod people;
mod profiles;
mod provider;

use std::fs;

use crate::harness::Cluster;

/// Restarts a node with this configuration file.
fn configure(cluster: &mut Cluster, index: usize, text: &str) {
    let file = cluster.path(&format!("{index}.toml"));
    fs::write(&file, text).expect("written");
    cluster.nodes[index].arguments = vec!["--config".to_owned(), file.display().to_string()];
    cluster.restart(index);
}
