//! Carries out the steps of a page against a cluster, and compares the output with what the page shows.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use quartermaster_testkit::{Command, Output, Process, Signal, unix_seconds, wait_for};
use rustix::process::{Pid, kill_process_group};

use super::steps::Step;
use crate::harness::Cluster;
use crate::harness::node::BINARY;

/// The addresses by which the pages refer to the nodes.
pub(super) const API_ADDRESSES: [&str; 3] = ["127.0.0.1:8089", "127.0.0.1:8189", "127.0.0.1:8289"];
pub(super) const METRICS_ADDRESSES: [&str; 3] = ["127.0.0.1:8091", "127.0.0.1:8191", "127.0.0.1:8291"];

pub(super) struct Terminal {
    background: Vec<Process>,
    cluster: Cluster,
    clock_offset: Option<String>,
    /// Lines that the reader has pasted to get the command `quartermaster`. Without them, it is on the `PATH`.
    pasted: Option<String>,
}

impl Terminal {
    pub(super) fn new(cluster: Cluster) -> Terminal {
        fs::create_dir_all(cluster.path("work/bin")).expect("cannot create the working directory");
        fs::create_dir_all(cluster.path("home")).expect("cannot create the home directory");
        Terminal { background: Vec::new(), cluster, clock_offset: None, pasted: None }
    }

    /// Starts a dev node whose clock is in this hour of the day.
    pub(super) fn with_dev_node(hour: u64) -> Terminal {
        let mut cluster = Cluster::dev();
        // A dev node always uses UTC.
        let offset = format!("+{}h", (24 + hour - unix_seconds() / 3_600 % 24) % 24);
        cluster.set_clock_offset(&offset);
        cluster.start_dev();

        let mut terminal = Terminal::new(cluster);
        terminal.clock_offset = Some(offset);
        terminal
    }

    pub(super) fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    pub(super) fn cluster_mut(&mut self) -> &mut Cluster {
        &mut self.cluster
    }

    /// Repeats these lines before each later command, because every command has its own shell.
    pub(super) fn paste(&mut self, lines: &[String]) {
        self.pasted = Some(lines.join("\n"));
    }

    pub(super) fn follow(&mut self, steps: &[Step]) {
        let mut last_output = String::new();
        for step in steps {
            match step {
                Step::Typed { command, shown } => {
                    let seq = last_output.lines().last().and_then(|line| line.split(' ').next()).unwrap_or_default();
                    let output = self.run(&command.replace("SEQ", seq));
                    self.compare(&output, shown);
                    last_output = output.stdout();
                }
                Step::File { name, content } => self.write(name, content),
                Step::Setup(command) => {
                    self.run(command).succeeds();
                }
                Step::Background(command) => {
                    // `timeout` starts a process group, and ends it even if this test is killed.
                    let shell = self.shell(Command::new("timeout").args("10m sh"), command);
                    self.background.push(shell.log_to(self.cluster.path("background.log")).spawn());
                }
                Step::Until(command) => {
                    wait_for(command, || self.run(command).into_result());
                }
            }
        }
    }

    pub(super) fn run(&self, script: &str) -> Output {
        self.shell(Command::new("sh"), script).run()
    }

    pub(super) fn shell(&self, shell: Command, script: &str) -> Command {
        let mut script = self.with_real_addresses(script);
        if script.contains(" login ") && !script.contains("--password-file admin.password") {
            let flags = format!("--user admin --password-file '{}'", self.cluster.password_file.display());
            script = script.replace("--user admin", &flags);
        }

        let work = self.cluster.path("work");
        let mut path = std::env::var("PATH").expect("a PATH");
        if let Some(pasted) = &self.pasted {
            script = format!("{pasted}\n{script}");
        } else {
            let programs = Path::new(BINARY).parent().expect("a directory").display();
            path = format!("{}/bin:{programs}:{path}", work.display());
        }

        let shell = shell.arg("-c").arg(format!("exec 2>&1; {script}")).env("PATH", path);
        let shell = self.cluster.in_folder(shell).current_dir(work);
        match &self.clock_offset {
            Some(offset) => shell.clock_offset(offset),
            None => shell,
        }
    }

    fn with_real_addresses(&self, text: &str) -> String {
        let nodes = &self.cluster.nodes;
        let mut text = text.to_owned();
        for ((api, metrics), node) in API_ADDRESSES.into_iter().zip(METRICS_ADDRESSES).zip(nodes.iter().cycle()) {
            text = text.replace(api, &node.api.to_string()).replace(metrics, &node.metrics.to_string());
        }
        text
    }

    fn write(&self, name: &str, content: &str) {
        let path = self.cluster.path("work").join(name);
        fs::create_dir_all(path.parent().expect("a directory")).expect("cannot create the directory");
        fs::write(&path, self.with_real_addresses(content)).expect("cannot write the file");
        if name.starts_with("bin/") {
            fs::set_permissions(&path, Permissions::from_mode(0o755)).expect("cannot make the file executable");
        }
    }

    fn compare(&self, output: &Output, shown: &[String]) {
        if shown.is_empty() {
            output.succeeds();
        }

        let text = output.stdout();
        let mut lines = text.lines();
        for expected in shown {
            let expected = self.with_real_addresses(expected);
            assert!(lines.any(|line| fits(&expected, line)), "expected the line {expected:?}: {output:?}");
        }
        assert_eq!(text.contains("error: "), shown.iter().any(|line| line.contains("error: ")), "{output:?}");
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        for group in self.background.iter().filter_map(|process| Pid::from_raw(process.id().cast_signed())) {
            // A panic here would abort all other tests if this one is already failing.
            if let Err(error) = kill_process_group(group, Signal::KILL) {
                eprintln!("cannot end a background command: {error}");
            }
        }
    }
}

/// Returns true if a line is the one that is shown, where `…` stands for any text.
fn fits(shown: &str, line: &str) -> bool {
    let Some((first, rest)) = shown.split_once('…') else { return shown == line.trim_end() };
    line.strip_prefix(first)
        .is_some_and(|line| (0..=line.len()).filter_map(|at| line.get(at..)).any(|end| fits(rest, end)))
}
