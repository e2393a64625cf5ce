//! Runs the commands of the README, the tutorial, the guides and the operations pages, and checks their output.

mod procedures;
mod steps;
mod terminal;
mod year;

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use quartermaster_testkit::{client_library, require};
use serde_json::json;
use steps::Step;
use terminal::{KILL_LEADER, Terminal};

use crate::harness::Cluster;

const ROOT: &str = env!("CARGO_MANIFEST_DIR");
/// Pages show the usage of one day, so they must not run at midnight.
const NOON: u64 = 12;

/// Gives each page its own test, so that the pages run in parallel and fail separately.
macro_rules! pages {
    ($($test:ident: $path:literal,)*) => {
        const TESTED_PAGES: &[&str] = &[$($path),*];
        $(
            #[test]
            fn $test() {
                follow_as_admin($path);
            }
        )*
    };
}

pages! {
    agent: "docs/guides/agent.md",
    audit: "docs/guides/audit.md",
    budgets: "docs/guides/budgets.md",
    configuration_in_git: "docs/guides/configuration-in-git.md",
    flexnet: "docs/guides/flexnet.md",
    history: "docs/guides/history.md",
    license_apis: "docs/guides/license-apis.md",
    licenses: "docs/guides/licenses.md",
    schedulers: "docs/guides/schedulers.md",
    seats: "docs/guides/seats.md",
    sign_in_jobs: "docs/guides/sign-in-jobs.md",
    sign_in_people: "docs/guides/sign-in-people.md",
    sources: "docs/guides/sources.md",
    statements: "docs/guides/statements.md",
    users: "docs/guides/users.md",
    vendors: "docs/guides/vendors.md",
    violations: "docs/guides/violations.md",
    what_if: "docs/guides/what-if.md",
    backup: "docs/operate/backup.md",
    certificates: "docs/operate/certificates.md",
    install: "docs/operate/install.md",
    monitoring: "docs/operate/monitoring.md",
    nodes: "docs/operate/nodes.md",
    rollback: "docs/operate/rollback.md",
    security: "docs/operate/security.md",
    sizing: "docs/operate/sizing.md",
    troubleshooting: "docs/operate/troubleshooting.md",
    upgrade: "docs/operate/upgrade.md",
}

fn read(path: &str) -> String {
    fs::read_to_string(Path::new(ROOT).join(path)).expect("cannot read the page")
}

fn steps_of(path: &str) -> Vec<Step> {
    let steps = steps::parse(&read(path));
    assert!(!steps.is_empty(), "{path} has no commands");
    steps
}

fn follow_as_admin(path: &str) {
    require!(Faketime);
    for program in ["curl", "openssl", "python3"] {
        if read(path).contains(program) {
            require!(Program(program));
        }
    }

    let mut terminal = Terminal::with_dev_node(NOON);
    terminal.run("quartermaster login --addr http://127.0.0.1:8089 --user admin").succeeds();
    if read(path).contains("python3 solver.py") {
        require!(Library("cryptography-51.0.1"));
        // Python finds modules next to the program, so this takes the place of pip.
        terminal.run(&format!("cp -r '{ROOT}/examples/solver.py' '{ROOT}/python/quartermaster_seat' .")).succeeds();
        terminal.run(&format!("cp -rs '{}'/* .", client_library("cryptography-51.0.1").display())).succeeds();
    }
    terminal.follow(&steps_of(path));
}

#[test]
fn every_page_with_commands_has_a_test() {
    let mut with_commands = BTreeSet::new();
    for folder in ["docs/guides", "docs/operate"] {
        for entry in fs::read_dir(Path::new(ROOT).join(folder)).unwrap() {
            let path = format!("{folder}/{}", entry.unwrap().file_name().display());
            if !steps::parse(&read(&path)).is_empty() {
                with_commands.insert(path);
            }
        }
    }

    let tested: BTreeSet<String> = TESTED_PAGES.iter().copied().map(str::to_owned).collect();
    assert_eq!(with_commands, tested, "update the list in `pages!`");
}

#[test]
fn the_tutorial_works_as_it_is_written() {
    require!(Faketime);

    Terminal::with_dev_node(NOON).follow(&steps_of("docs/tutorial.md"));
}

fn kills_leader(step: &Step) -> bool {
    matches!(step, Step::Typed { command, .. } if command == KILL_LEADER)
}

#[test]
fn the_example_in_the_readme_survives_the_loss_of_the_leader() {
    require!(Program("curl"));

    let steps = steps_of("README.md");
    let kill = steps.iter().position(kills_leader).expect("the example does not kill the leader");
    let Step::Typed { command, shown } = &steps[kill + 1] else { panic!("expected a command") };
    assert!(command.contains("127.0.0.1:8289") && !shown.is_empty(), "{command}");

    let mut terminal = Terminal::new(Cluster::start(3));
    terminal.prepare_like_demo();
    terminal.follow(&steps);
}

#[test]
fn the_example_in_the_readme_leaves_nothing_that_needs_attention() {
    require!(Faketime, Program("curl"));

    // Just after midnight, the forecast extends any usage over the longest time.
    let mut terminal = Terminal::with_dev_node(0);
    let mut steps = steps_of("README.md");
    steps.retain(|step| !kills_leader(step));
    terminal.prepare_like_demo();
    terminal.follow(&steps);
    // The example has no backup, and `status` asks for the first one.
    terminal.run("quartermaster backup save first.backup").succeeds();

    let status = terminal.run("quartermaster status -o json").succeeds().json();
    // The forecast lists every expiry, however distant, but no quota may run out.
    let forecast = status["forecast"].as_array().unwrap();
    let subjects: Vec<_> = forecast.iter().map(|item| [&item["kind"], &item["name"]]).collect();
    assert_eq!(json!(subjects), json!([["license", "Web logs"]]));
    // The free space of this machine's disk does not depend on the example.
    let items = status["attention"].as_array().unwrap();
    assert!(items.iter().all(|item| item["kind"] == "disk_nearly_full"), "{items:?}");
}
