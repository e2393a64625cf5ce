//! Follows a new user through `scripts/demo`: the README, the requests that the demo prints, and the tutorial's start.

use std::assert_matches;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{env, fs, thread};

use quartermaster_testkit::{Command, Process, Signal, assert_contains, require, wait_for};

use super::procedures::block;
use super::terminal::{API_ADDRESSES, METRICS_ADDRESSES, Terminal};
use super::{ROOT, read, steps, steps_of};
use crate::harness::Cluster;
use crate::harness::node::BINARY;

const TUTORIAL: &str = "docs/tutorial.md";
/// The daily volume of the license that the README copies, which `scripts/demo --once` does not install.
const COPIED_GB: u64 = 500;

/// A program that runs in the user's first terminal until Ctrl-C.
struct Foreground {
    process: Process,
    log: PathBuf,
}

impl Foreground {
    /// Returns the start of a command line. `timeout` passes signals on, and stops the program if this test is killed.
    fn command() -> Command {
        Command::new("timeout").args("--foreground --kill-after 2m 10m")
    }

    fn start(command: Command, log: PathBuf) -> Foreground {
        Foreground { process: command.log_to(&log).spawn(), log }
    }

    fn screen(&self) -> String {
        fs::read_to_string(&self.log).expect("cannot read the log")
    }

    /// Waits until the program has printed `text`, and returns all of its output.
    fn wait_for(&mut self, text: &str) -> String {
        wait_for(text, || {
            assert!(self.process.is_running(), "the program has ended: {}", self.screen());
            let screen = self.screen();
            if screen.contains(text) { Ok(screen) } else { Err(screen) }
        })
    }

    /// Presses Ctrl-C, and returns all of the program's output.
    fn interrupt(mut self) -> String {
        self.process.signal(Signal::INT);
        assert!(self.process.wait().is_success(), "{}", self.screen());
        self.screen()
    }
}

impl Drop for Foreground {
    /// Lets the demo stop its nodes, which would outlive it if it were killed.
    fn drop(&mut self) {
        if self.process.is_running() {
            self.process.signal(Signal::TERM);
        }
        while self.process.is_running() {
            thread::sleep(Duration::from_millis(50));
        }
    }
}

/// Starts the demo on the addresses of the cluster's nodes, which the harness never starts itself.
fn start_demo(cluster: &Cluster) -> Foreground {
    let addresses = cluster.nodes.iter().flat_map(|node| [node.api, node.peer, node.metrics]);
    let ports: Vec<String> = addresses.map(|address| address.port().to_string()).collect();

    let command = cluster.in_folder(Foreground::command()).arg(Path::new(ROOT).join("scripts/demo"));
    let command = command.env("QUARTERMASTER_BIN", BINARY).env("QM_DEMO_PORTS", ports.join(" "));
    Foreground::start(command.env("TMPDIR", cluster.folder.path()), cluster.path("demo.log"))
}

/// Lets the scripts find what they have already installed, although the test has its own home directory.
fn share_cache(cluster: &Cluster) {
    let candidates =
        [("QUARTERMASTER_CACHE", ""), ("XDG_CACHE_HOME", "quartermaster"), ("HOME", ".cache/quartermaster")];
    let cache = candidates.into_iter().find_map(|(name, rest)| Some(Path::new(&env::var_os(name)?).join(rest)));

    if let Some(cache) = cache.filter(|cache| cache.exists()) {
        fs::create_dir_all(cluster.path("home/.cache")).expect("cannot create the directory");
        std::os::unix::fs::symlink(cache, cluster.path("home/.cache/quartermaster")).expect("cannot link the cache");
    }
}

/// Returns the indented commands below the line that starts with `heading`.
fn commands_below<const COUNT: usize>(screen: &str, heading: &str) -> [String; COUNT] {
    let below = screen.lines().skip_while(|line| !line.starts_with(heading)).skip(1);

    let mut commands: Vec<String> = Vec::new();
    for line in below.take_while(|line| line.starts_with("  ")) {
        match commands.last_mut() {
            Some(command) if command.ends_with('\\') => *command += &format!("\n{line}"),
            _ => commands.push(line.to_owned()),
        }
    }
    commands.try_into().unwrap_or_else(|_| panic!("expected {COUNT} commands below {heading:?}: {screen}"))
}

/// Pastes the write and the read of each vendor, and expects the results that the README's table shows.
fn paste_requests(terminal: &Terminal, screen: &str) {
    let table = block("README.md", "(KILLED)");
    assert_eq!(table.lines().count(), 6, "{table}");

    for row in table.lines().skip(1) {
        let cells: Vec<&str> = row.split("  ").map(str::trim).filter(|cell| !cell.is_empty()).collect();
        let [vendor, request, before, after @ ..] = &cells[..] else { panic!("too few cells: {row}") };
        let [write, read] = commands_below(screen, &format!("{vendor}:"));
        let expect_reading = |cell: &str| {
            let number: u64 = cell.split(' ').next().and_then(|word| word.parse().ok()).expect(cell);
            let expected = if cell.ends_with("GB a day") { (number + COPIED_GB) << 30 } else { number };
            let output = terminal.run(&read).succeeds().stdout();
            assert_eq!(output.rsplit(':').next().map(str::trim), Some(&*expected.to_string()), "{read}");
        };

        expect_reading(before);
        request.split(' ').for_each(|word| assert_contains(&write, word));
        let response = terminal.run(&write).succeeds().stdout();
        assert_matches!(response.lines().last(), Some("200" | "201"), "{write}: {response}");
        after.iter().copied().for_each(expect_reading);
    }
}

/// Starts the tutorial's node on the addresses that the demo's first node had, and signs in.
fn start_tutorial(terminal: &mut Terminal) {
    let cluster = terminal.cluster();
    let node = &cluster.nodes[0];
    let addresses = format!("--listen {} --peer-listen {} --metrics-listen {}", node.api, node.peer, node.metrics);
    // The space at the end of this alias makes the shell also expand the next word.
    let serve = format!("alias exec='exec '\nexec {} {addresses}", block(TUTORIAL, "serve --dev").trim());
    let shell = terminal.shell(Foreground::command().arg("sh"), &serve).env("TMPDIR", cluster.folder.path());
    let mut serving = Foreground::start(shell, cluster.path("tutorial.log"));

    let screen = serving.wait_for("sign more licenses");
    let password = screen.split_once(", password ").and_then(|(_, rest)| rest.lines().next()).expect("a password");
    fs::write(&cluster.password_file, password).expect("cannot write the password");

    let page = read(TUTORIAL);
    let first_section = page.split("\n## ").nth(1).expect("the tutorial has sections");
    assert_contains(first_section, "$ quartermaster login");
    terminal.follow(&steps::parse(first_section));
}

#[test]
fn a_new_user_gets_from_the_readme_through_the_demo_to_the_tutorial() {
    require!(Faketime, Program("curl"), Program("python3"));

    let mut cluster = Cluster::empty();
    cluster.nodes = ["n1", "n2", "n3"].map(|name| cluster.new_node(name)).into();
    share_cache(&cluster);
    let mut terminal = Terminal::new(cluster);
    let mut demo = start_demo(terminal.cluster());
    let screen = demo.wait_for("Ctrl-C stops everything");
    assert!(!screen.contains("warning: "), "{screen}");
    assert!(screen.lines().rev().take(2).any(|line| line.starts_with("Console: ")), "{screen}");

    // The demo names the ports that it would have preferred.
    for (api, metrics) in API_ADDRESSES.into_iter().zip(METRICS_ADDRESSES) {
        assert_contains(&screen, &format!("{api} and {metrics}").replace("127.0.0.1:", ""));
    }

    let [change_directory, alias, login] = commands_below(&screen, "To follow the README");
    terminal.paste(&[change_directory, alias]);
    terminal.run(&login).succeeds();
    terminal.follow(&steps_of("README.md"));
    terminal.run("./kill-leader").succeeds();
    terminal.run("./kill-leader").fails().prints("is already down");

    paste_requests(&terminal, &screen);
    let [sign] = commands_below(&screen, "To change a body");
    terminal.run(&sign).succeeds();
    terminal.run("./restart").succeeds();

    // The sample data has its own problems, but the README must not add any.
    let status = terminal.run("quartermaster status -o json").json();
    let items = ["attention", "forecast"].map(|list| status[list].as_array().unwrap());
    for item in items.into_iter().flatten() {
        assert!(!matches!(item["name"].as_str(), Some("shop" | "shop-1" | "sim")), "{item}");
    }

    let [alias] = commands_below(&demo.interrupt(), "To continue with");
    terminal.paste(&[alias]);
    start_tutorial(&mut terminal);
}
