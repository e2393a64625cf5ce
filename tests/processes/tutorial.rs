//! Runs the commands in docs/tutorial.md and checks that they print the output shown there.

use std::path::Path;

use quartermaster_testkit::{Command, require, unix_seconds};

use crate::harness::Cluster;
use crate::node::BINARY;

const PAGE: &str = include_str!("../../docs/tutorial.md");

/// Whether a line is the one that is shown, where `…` stands for any text.
fn fits(shown: &str, line: &str) -> bool {
    let Some((first, rest)) = shown.split_once('…') else { return shown == line.trim_end() };
    line.strip_prefix(first)
        .is_some_and(|line| (0..=line.len()).filter_map(|at| line.get(at..)).any(|end| fits(rest, end)))
}

#[test]
fn the_tutorial_works_as_it_is_written() {
    require!(Faketime);

    // A dev node always uses UTC, and the tutorial shows the usage of one day, so all clocks are set to noon.
    let offset = format!("+{}h", (36 - unix_seconds() / 3_600 % 24) % 24);
    let mut cluster = Cluster::dev();
    cluster.set_clock_offset(&offset);
    cluster.start_dev();

    let programs = Path::new(BINARY).parent().expect("a directory").display();
    let path = format!("{programs}:{}", std::env::var("PATH").expect("a PATH"));
    let shell = |script: &str| {
        let command = Command::shell(format!("exec 2>&1; {script}")).env("PATH", &path).clock_offset(&offset);
        cluster.in_folder(command).run().stdout()
    };

    let blocks = PAGE.split("```console").skip(1).filter_map(|block| block.split("```").next());
    let (mut output, mut typed) = (String::new(), 0);
    for step in blocks.flat_map(|block| block.split("\n$ ").skip(1)) {
        let (command, shown) = step.split_once('\n').unwrap_or((step, ""));
        let seq = output.lines().last().and_then(|line| line.split(' ').next()).unwrap_or_default();
        let command = command.replace("SEQ", seq).replace("http://127.0.0.1:8089", &cluster.nodes[0].url());
        output = shell(&command.replace("--user admin", "--user admin --password-file password"));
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
