//! Runs the commands in docs/tutorial.md and the README, and checks their output.

use std::path::Path;

use quartermaster_testkit::{Command, Output, require, unix_seconds};
use serde_json::json;

use crate::harness::Cluster;
use crate::node::BINARY;

const PAGE: &str = include_str!("../../docs/tutorial.md");
const README: &str = include_str!("../../README.md");

/// Whether a line is the one that is shown, where `…` stands for any text.
fn fits(shown: &str, line: &str) -> bool {
    let Some((first, rest)) = shown.split_once('…') else { return shown == line.trim_end() };
    line.strip_prefix(first)
        .is_some_and(|line| (0..=line.len()).filter_map(|at| line.get(at..)).any(|end| fits(rest, end)))
}

/// Starts a dev node whose clock is in this hour of the day, and returns a function that runs a script against it.
fn dev_shell(hour: u64) -> impl Fn(&str) -> Output {
    // A dev node always uses UTC.
    let offset = format!("+{}h", (24 + hour - unix_seconds() / 3_600 % 24) % 24);
    let mut cluster = Cluster::dev();
    cluster.set_clock_offset(&offset);
    cluster.start_dev();

    let programs = Path::new(BINARY).parent().expect("a directory").display();
    let path = format!("{programs}:{}", std::env::var("PATH").expect("a PATH"));
    move |script: &str| {
        let script = script.replace("http://127.0.0.1:8089", &cluster.nodes[0].url());
        let script = script.replace("--user admin", "--user admin --password-file password");
        let command = Command::shell(format!("exec 2>&1; {script}")).env("PATH", &path).clock_offset(&offset);
        cluster.in_folder(command).run()
    }
}

#[test]
fn the_example_in_the_readme_leaves_nothing_that_needs_attention() {
    require!(Faketime);

    // Just after midnight, the forecast extends one report over the longest time.
    let shell = dev_shell(0);
    let example = README.split("```").find_map(|block| block.strip_prefix("sh\n")).unwrap();
    for line in example.lines() {
        shell(&line.replace("./simulate", "true")).succeeds();
    }

    let status = shell("quartermaster status -o json").succeeds().json();
    assert_eq!(status["forecast"], json!([]));
    // The free space of this machine's disk does not depend on the example.
    let items = status["attention"].as_array().unwrap();
    assert!(items.iter().all(|item| item["kind"] == "disk_nearly_full"), "{items:?}");
}

#[test]
fn the_tutorial_works_as_it_is_written() {
    require!(Faketime);

    // The tutorial shows the usage of one day, so it must not run at midnight.
    let shell = dev_shell(12);
    let blocks = PAGE.split("```console").skip(1).filter_map(|block| block.split("```").next());
    let (mut output, mut typed) = (String::new(), 0);
    for step in blocks.flat_map(|block| block.split("\n$ ").skip(1)) {
        let (command, shown) = step.split_once('\n').unwrap_or((step, ""));
        let seq = output.lines().last().and_then(|line| line.split(' ').next()).unwrap_or_default();
        let command = command.replace("SEQ", seq);
        output = shell(&command).stdout();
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
