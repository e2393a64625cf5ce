//! The machines of the story: a node, the vendors' servers, and hosts that run shell commands. They share one clock.

use std::fs::{self, File, Permissions};
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::sync::Arc;

use jiff::Timestamp;
use jiff::civil::{Date, DateTime};
use parking_lot::Mutex;
use quartermaster_testkit::{Command, MockServer, Output, free_address, unix_seconds, wait_for};
use serde_json::Value;

use super::vendors::{Servers, Vendor};
use super::{ADMIN_HOST, SCRIPT_HOST, cron, utc};
use crate::harness::Cluster;
use crate::harness::node::BINARY;

pub(super) struct Site {
    pub(super) cluster: Cluster,
    pub(super) servers: Arc<Mutex<Servers>>,
    pub(super) is_firewall_open: bool,
    mock: MockServer,
    /// Stands in for the node's address behind a closed firewall.
    closed_port: SocketAddr,
    clock_offset: String,
}

impl Site {
    /// Creates a cluster at the given time, and installs the manual's scripts.
    pub(super) fn start(time: DateTime) -> Site {
        let clock_offset = offset_to(time);
        let mut cluster = Cluster::empty();
        let node = cluster.new_node("n1");
        cluster
            .anonymous("cluster init --name eu-1 --host 127.0.0.1 --operator-dir operator --zone UTC")
            .args(format!("--admin admin --admin-password-file password {}", node.setup_flags()))
            .clock_offset(&clock_offset)
            .run()
            .succeeds();
        cluster.nodes.push(node);
        cluster.set_clock_offset(&clock_offset);
        cluster.restart(0);

        let servers = Arc::new(Mutex::new(Servers::default()));
        let shared = Arc::clone(&servers);
        let mock = MockServer::start(move |request| shared.lock().respond(&request.target));

        let mut site =
            Site { cluster, servers, is_firewall_open: true, mock, closed_port: free_address(), clock_offset };
        for folder in [ADMIN_HOST, SCRIPT_HOST, "usr/local/bin", "etc/quartermaster-check", "srv/disk"] {
            fs::create_dir_all(site.cluster.path(folder)).expect("the directory is writable");
        }
        for (name, script) in cron::scripts() {
            let path = site.cluster.path("usr/local/bin").join(name);
            fs::write(&path, site.localize(&script)).expect("the directory is writable");
            fs::set_permissions(&path, Permissions::from_mode(0o755)).expect("the script exists");
        }
        site.renew_token();
        site
    }

    /// Waits until a use of the user's tokens is recorded for this day or a later one. The node writes these records
    /// every ten seconds of real time, in which a fast machine gets through two months. A token would then seem unused
    /// before its expiry, or still in use long after it was replaced.
    pub(super) fn wait_for_token_use(&self, user: &str, since: Date) {
        let day = |token: &Value| token["last_used"].as_str()?.get(..10)?.parse::<Date>().ok();
        wait_for("the uses of tokens are recorded", || {
            let tokens = self.cluster.get(0, &format!("/api/v1/tokens?user={user}"));
            let latest = tokens["items"].as_array().expect("a list").iter().filter_map(day).max();
            if latest >= Some(since) { Ok(()) } else { Err(tokens.to_string()) }
        });
    }

    /// Replaces the token of the test's own requests, which cannot last for more than a year.
    pub(super) fn renew_token(&mut self) {
        let create = self.cluster.command("token create --ttl 366d --out test.token");
        create.clock_offset(&self.clock_offset).run().succeeds();

        let file = self.cluster.path("test.token");
        self.cluster.token = fs::read_to_string(&file).expect("the token was saved").trim().to_owned();
        fs::remove_file(file).expect("the directory is writable");
    }

    /// Moves the clock forward, and waits until cluster time has followed.
    pub(super) fn set_clock(&mut self, time: DateTime) {
        self.clock_offset = offset_to(time);
        self.cluster.set_clock_offset(&self.clock_offset);
        self.servers.lock().today = time.date();

        wait_for("cluster time follows the clock", || {
            let now: Timestamp = self.cluster.view(0)["time"].as_str().expect("a string").parse().expect("a time");
            if now >= utc(time) { Ok(()) } else { Err(now.to_string()) }
        });
    }

    /// Creates the day's backup that the manual's script measures, as a sparse file.
    pub(super) fn store_database_backup(&self, day: Date, bytes: u64) {
        File::create(self.cluster.path(&format!("srv/disk/{day}")))
            .expect("the directory is writable")
            .set_len(bytes)
            .expect("a sparse file");
    }

    /// Runs a command as cron does: with `sh`, in the home directory, and with both output streams combined.
    pub(super) fn run(&self, host: &str, line: &str) -> Output {
        let home = self.cluster.path(host);
        let programs = Path::new(BINARY).parent().expect("an absolute path").display();
        let path =
            format!("{}:{programs}:{}", self.localize("/usr/local/bin"), std::env::var("PATH").expect("PATH is set"));
        let shell = Command::shell(format!("exec 2>&1; {}", self.localize(line)));
        let shell = shell.env("PATH", path).env("HOME", &home).current_dir(&home).clock_offset(&self.clock_offset);

        if host == SCRIPT_HOST && !self.is_firewall_open {
            let shell = shell.env("QUARTERMASTER_ADDR", format!("http://{}", self.closed_port));
            return shell.env("QUARTERMASTER_TOKEN_FILE", "../db.token").run();
        }
        // If a login has failed, this keeps later commands from trying the default address.
        shell.env("QUARTERMASTER_CONTEXT", "eu-1").run()
    }

    /// Runs a cron job, and returns the body of its mail, which is empty if cron would send none.
    pub(super) fn run_job(&self, host: &str, line: &str) -> String {
        self.as_mail(&self.run(host, line).stdout())
    }

    /// Removes what differs between runs from a job's output.
    pub(super) fn as_mail(&self, output: &str) -> String {
        let mut output = output.replace(self.cluster.folder.path().to_str().expect("a UTF-8 path"), "");
        for address in [self.cluster.nodes[0].api, self.closed_port] {
            output = output.replace(&address.to_string(), "n1:8089");
        }
        cron::mask(&output)
    }

    /// Replaces the manual's addresses and directories with those of this test.
    fn localize(&self, text: &str) -> String {
        let mut text = text.replace(",https://n2:8089,https://n3:8089", "");
        text = text.replace("https://n1:8089", &self.cluster.nodes[0].url());
        for vendor in Vendor::ALL {
            text = text.replace(vendor.example_url(), &self.mock.url);
        }
        assert!(!text.contains("https://"), "the test has no stand-in for an address in: {text}");

        for folder in ["/srv/", "/usr/local/bin", "/etc/quartermaster-check"] {
            text = text.replace(folder, &format!("{}{folder}", self.cluster.folder.path().display()));
        }
        text
    }
}

/// Returns the offset from the real clock to `time`, in libfaketime's notation.
fn offset_to(time: DateTime) -> String {
    format!("{:+}", utc(time).as_second() - unix_seconds().cast_signed())
}
