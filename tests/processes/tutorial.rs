//! Runs the commands in docs/tutorial.md and checks that they print the output shown there.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use super::node::{Node, binary};
use super::trio::logs;

const PAGE: &str = include_str!("../../docs/tutorial.md");

/// Whether a line is the one that is shown, where `…` stands for any text.
fn fits(shown: &str, line: &str) -> bool {
    let Some((first, rest)) = shown.split_once('…') else { return shown == line.trim_end() };
    line.strip_prefix(first)
        .is_some_and(|line| (0..=line.len()).filter_map(|at| line.get(at..)).any(|end| fits(rest, end)))
}

#[test]
fn the_tutorial_works_as_it_is_written() {
    let folder = tempfile::tempdir().expect("a temporary directory");
    let programs = Path::new(binary()).parent().expect("a directory").display();
    let path = format!("{programs}:{}", std::env::var("PATH").expect("a PATH"));
    let shell = |script: &str| {
        let mut command = Command::new("sh");
        command.args(["-c", &format!("exec 2>&1; {script}")]).current_dir(folder.path()).stdin(Stdio::null());
        let output = command.env_clear().env("PATH", &path).env("HOME", folder.path()).output().expect("it runs");
        String::from_utf8_lossy(&output.stdout).into_owned()
    };
    // Its usage is that of one day.
    while shell("date -u +%H%M").trim() >= "2357" {
        std::thread::sleep(std::time::Duration::from_secs(1));
    }
    let mut node = Node::new(folder.path(), "dev");
    fs::create_dir(&node.data).expect("a directory");
    node.arguments = vec!["--dev".to_owned()];
    node.start();
    logs(&node, "sign more licenses");
    let log = node.log_text();
    let password = log.split_once(", password ").and_then(|(_, rest)| rest.lines().next()).expect("a password");
    fs::write(folder.path().join("typed"), password).expect("written");

    let blocks = PAGE.split("```console").skip(1).filter_map(|block| block.split("```").next());
    let (mut output, mut typed) = (String::new(), 0);
    for step in blocks.flat_map(|block| block.split("\n$ ").skip(1)) {
        let (command, shown) = step.split_once('\n').unwrap_or((step, ""));
        let seq = output.lines().last().and_then(|line| line.split(' ').next()).unwrap_or_default();
        let command = command.replace("SEQ", seq).replace("http://127.0.0.1:8089", &node.url());
        output = shell(&command.replace("--user admin", "--user admin --password-file typed"));
        let mut lines = output.lines();
        assert!(
            shown.lines().all(|shown| lines.any(|line| fits(shown, line))),
            "$ {command}\n{output}\nlacks\n{shown}"
        );
        assert_eq!(output.contains("error: "), shown.contains("error: "), "$ {command}\n{output}");
        typed += 1;
    }
    assert_eq!(typed, PAGE.matches("\n$ ").count());
}
