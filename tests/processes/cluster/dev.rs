//! `serve --dev`.

use std::fs;

use crate::harness::Cluster;

#[test]
fn a_dev_node_has_a_license_and_leaves_no_files() {
    let mut cluster = Cluster::dev();
    let passwords = [(); 2].map(|()| {
        let password = cluster.start_dev();
        cluster.run("license list").prints_to_stdout("Sample license");

        cluster.nodes[0].stop();
        assert_eq!(fs::read_dir(&cluster.nodes[0].data).expect("the directory").count(), 0);
        password
    });
    assert_ne!(passwords[0], passwords[1]);
}
