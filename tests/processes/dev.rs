//! `serve --dev`.

use std::fs;

use super::harness::offline;
use super::node::Node;
use super::trio::logs;

#[test]
fn a_dev_node_has_a_license_and_leaves_no_files() {
    let folder = tempfile::tempdir().expect("a temporary directory");
    let mut node = Node::new(folder.path(), "dev");
    fs::create_dir(&node.data).expect("a directory");
    node.arguments = vec!["--dev".to_owned()];
    let passwords = [(); 2].map(|()| {
        node.start();
        logs(&node, "sign more licenses");
        let log = node.log_text();
        let password = log.split_once(", password ").and_then(|(_, rest)| rest.lines().next()).expect("a password");
        let file = folder.path().join("password").display().to_string();
        fs::write(&file, password).expect("written");
        let list = offline(&["license", "list", "--addr", &node.url(), "--user", "admin", "--password-file", &file]);
        assert!(String::from_utf8_lossy(&list.stdout).contains("Sample license"), "{list:?}");
        assert!(node.stop().success());
        assert_eq!(fs::read_dir(&node.data).expect("the directory").count(), 0);
        fs::remove_file(&node.log).expect("removed");
        password.to_owned()
    });
    assert_ne!(passwords[0], passwords[1]);
}
