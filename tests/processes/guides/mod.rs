//! Runs the commands of the README, the tutorial, the guides and the operations pages, and checks their output.

mod demo;
mod features;
mod procedures;
mod splunk;
mod steps;
mod terminal;
mod year;

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use quartermaster_testkit::{client_library, require};
use steps::Step;
use terminal::Terminal;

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
    feature_costs: "docs/guides/features.md",
    flexnet: "docs/guides/flexnet.md",
    focus: "docs/guides/focus.md",
    history: "docs/guides/history.md",
    license_apis: "docs/guides/license-apis.md",
    licenses: "docs/guides/licenses.md",
    pools: "docs/guides/pools.md",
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
    site_loss: "docs/operate/site-loss.md",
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
    for program in ["curl", "jq", "openssl", "python3"] {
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
