//! Takes a real node through the thirteen months of `story.txt`, with the crontab lines of the manual.
//!
//! The slaves report on every day, because a statement cannot be exact for a day on which the cluster never ran. The
//! crontab lines only run on the days that the story names, which are called *visits*. At each visit, the
//! licensed amounts and the statements are compared with the story's own figures.
//!
//! `mails.txt` has every mail that cron sends. `UPDATE=1` rewrites it. Read each changed mail as its recipient: it must
//! report a change, or ask for something that the recipient can do.

mod cron;
mod site;
mod story;
mod vendors;

use std::collections::BTreeMap;
use std::fs;
use std::ops::Range;
use std::path::Path;

use jiff::civil::{Date, DateTime, Weekday};
use jiff::tz::Offset;
use jiff::{Timestamp, ToSpan as _};
use quartermaster_testkit::{Command, require};
use serde_json::{Value, json};
use site::Site;
use story::{Rate, Step, Visit};
use vendors::Vendor;

use super::{ROOT, read};

const STORY: &str = "tests/processes/guides/year/story.txt";
const MAILS: &str = "tests/processes/guides/year/mails.txt";

const IMPORT_PAGE: &str = "docs/guides/licenses.md";
const REPORT_PAGE: &str = "docs/reference/reporting.md";
const CHECK_PAGE: &str = "docs/operate/monitoring.md";

/// The host that runs the imports and the check.
const ADMIN_HOST: &str = "admin";
/// The slave that runs the manual's script. The test reports for the others, and keeps their backlog as an agent does.
const SCRIPT_HOST: &str = "db-1";

/// The hour at which the imports and the script run.
const NIGHT: i8 = 3;
/// The hour at which the site is set up.
const NOON: i8 = 12;
/// The hour at which the other slaves report their day, and the check runs.
const EVENING: i8 = 22;

const GB: u64 = 1 << 30;

#[test]
fn the_figures_stay_right_and_cron_sends_the_expected_mails() {
    require!(Faketime, Program("curl"), Program("jq"));

    let visits = story::parse(&read(STORY));
    let mut year = Year::begin(&visits[0]);
    for visit in &visits[1..] {
        while year.today.tomorrow().unwrap() < visit.day {
            // The crontab line would repeat two more days, which changes nothing here but triples the time.
            year.pass_night("report_backups yesterday >/dev/null");
            year.pass_day();
        }
        year.visit(visit);
    }

    year.compare_mails();
    assert!(year.failures.is_empty(), "{}", year.failures.join("\n"));
}

fn utc(time: DateTime) -> Timestamp {
    Offset::UTC.to_timestamp(time).expect("the time is in range")
}

struct Year {
    site: Site,
    first_day: Date,
    today: Date,
    last_backup: Date,
    /// True if the check runs at every hour of the next visit.
    is_hourly: bool,
    /// The state in the check's latest mail, which is what the administrator believes.
    state: String,
    rates: BTreeMap<String, Rate>,
    /// What the slaves have really used, whether or not they could report it.
    ledger: Vec<Usage>,
    unsent_reports: Vec<Value>,
    todays_mails: String,
    all_mails: String,
    /// Failures are collected, so that one run shows everything that goes wrong in the year.
    failures: Vec<String>,
}

struct Usage {
    day: Date,
    slave: String,
    bytes: u64,
}

impl Year {
    fn begin(setup: &Visit) -> Year {
        let mut year = Year {
            site: Site::start(setup.day.at(NOON, 0, 0, 0)),
            first_day: setup.day,
            today: setup.day,
            last_backup: Date::ZERO,
            is_hourly: false,
            state: String::new(),
            rates: BTreeMap::new(),
            ledger: Vec::new(),
            unsent_reports: Vec::new(),
            todays_mails: String::new(),
            all_mails: String::new(),
            failures: Vec::new(),
        };
        year.site.servers.lock().today = setup.day;
        // The script's first night also repeats the days before the story.
        for days in 1..=2 {
            year.site.store_database_backup(setup.day - days.days(), 0);
        }
        year.follow(&setup.steps);
        assert!(year.failures.is_empty(), "{}", year.failures.join("\n"));

        year.pass_day();
        year
    }

    fn visit(&mut self, visit: &Visit) {
        self.all_mails += &format!("# {} {}\n\n", visit.day, visit.title);

        self.pass_night(&cron::command(REPORT_PAGE, "report_backups"));
        let mut offers = Vec::new();
        for vendor in Vendor::ALL {
            let output = self.site.run(ADMIN_HOST, &cron::import(vendor)).stdout();
            let commands = output.split('`').filter(|text| text.starts_with("quartermaster license accept-expiry"));
            offers.extend(commands.map(|line| Step::Command { host: ADMIN_HOST.to_owned(), line: line.to_owned() }));

            let body = self.site.as_mail(&output);
            self.mail(&format!("the import from {vendor:?}"), &body);
            self.check_amount(vendor, &body);
        }

        // The check asks for a backup once a week.
        if self.last_backup + 7.days() <= self.today {
            self.site.run(ADMIN_HOST, "quartermaster backup save eu-1.backup && rm eu-1.backup").succeeds();
            self.last_backup = self.today;
        }

        self.check_hourly(NIGHT + 1..EVENING);
        self.pass_day();
        self.run_check(EVENING);
        self.check_hourly(EVENING + 1..24);
        self.is_hourly = false;

        let this_month = self.today.first_of_month();
        for month in self.first_day.series(1.month()).take_while(|month| *month < this_month) {
            self.check_statement(month, month.last_of_month());
        }

        self.follow(&offers);
        self.follow(&visit.steps);
    }

    /// Begins the next day, and runs the script with this command.
    fn pass_night(&mut self, command: &str) {
        self.today += 1.day();
        self.todays_mails.clear();
        self.check_hourly(0..NIGHT + 1);
        self.site.set_clock(self.today.at(NIGHT, 30, 0, 0));
        if self.today == self.first_day + 6.months() {
            self.site.renew_token();
        }

        let body = self.site.run_job(SCRIPT_HOST, command);
        self.mail("the script on db-1", &body);
        self.site.wait_for_token_use("admin", self.today - 20.days());
    }

    /// Lets every slave use its daily amount.
    fn pass_day(&mut self) {
        let evening = self.today.at(EVENING, 0, 0, 0);
        self.site.set_clock(evening);

        let sequence = (self.today - self.first_day).get_days() + 1;
        let is_weekend = matches!(self.today.weekday(), Weekday::Saturday | Weekday::Sunday);
        let is_active = |rate: &Rate| rate.gigabytes > 0 && !(is_weekend && rate.rests_on_weekends);
        for (slave, rate) in self.rates.iter().filter(|(_, rate)| is_active(rate)) {
            let bytes = rate.gigabytes * GB;
            self.ledger.push(Usage { day: self.today, slave: slave.clone(), bytes });
            if slave == SCRIPT_HOST {
                self.site.store_database_backup(self.today, bytes);
            } else {
                let time = utc(evening).to_string();
                let report = json!({"slave": slave, "sequence": sequence, "time": time, "rows": [{"bytes": bytes}]});
                self.unsent_reports.push(report);
            }
        }

        if self.site.is_firewall_open {
            for report in self.unsent_reports.drain(..) {
                self.site.cluster.write("POST", "/api/v1/usage", &report);
            }
        }
    }

    fn check_hourly(&mut self, hours: Range<i8>) {
        if self.is_hourly {
            hours.for_each(|hour| self.run_check(hour));
        }
    }

    fn run_check(&mut self, hour: i8) {
        // At the time of the reports, an age would be a whole number of days, and could be rounded either way.
        self.site.set_clock(self.today.at(hour, 5, 0, 0));

        let line = cron::command(CHECK_PAGE, "check_quartermaster");
        let body = if self.site.cluster.get(0, "/api/v1/attention").to_string().contains("disk_nearly_full") {
            // The free space of this machine is not part of the story.
            self.site.run_job(ADMIN_HOST, &format!("{line} --ignore disk_nearly_full")).replace(", 1 ignored item", "")
        } else {
            self.site.run_job(ADMIN_HOST, &line)
        };

        if let Some((summary, _)) = body.split_once(':') {
            self.state = summary.replace("QUARTERMASTER ", "");
        }
        self.mail(&if self.is_hourly { format!("the check at {hour:02}:05") } else { "the check".to_owned() }, &body);
    }

    fn mail(&mut self, sender: &str, body: &str) {
        if body.is_empty() {
            return;
        }

        self.todays_mails += body;
        self.all_mails += &format!("Mail of {} from {sender}:\n", self.today);
        for line in body.trim_end().lines() {
            self.all_mails += format!("    {line}").trim_end();
            self.all_mails.push('\n');
        }
        self.all_mails.push('\n');
    }

    fn follow(&mut self, steps: &[Step]) {
        let mut printed = String::new();
        for step in steps {
            match step {
                Step::Mail(text) => self.check(self.todays_mails.contains(text), format!("no mail says {text:?}")),
                Step::NoMail => {
                    self.check(self.todays_mails.is_empty(), format!("unexpected mail: {}", self.todays_mails));
                }
                Step::State(state) => {
                    self.check(self.state == *state, format!("the check is {} instead of {state}", self.state));
                }
                Step::Command { host, line } => {
                    let output = self.site.run(host, line);
                    printed = output.stdout();
                    self.check(output.is_success(), format!("`{line}` failed: {printed}"));
                }
                Step::Prints(text) => self.check(printed.contains(text), format!("expected {text:?} in: {printed}")),
                Step::License(license) => self.site.servers.lock().licenses.push(license.clone()),
                Step::Withdraw(label) => {
                    let licenses = &mut self.site.servers.lock().licenses;
                    licenses.iter_mut().find(|license| license.label == *label).expect(label).is_withdrawn = true;
                }
                Step::Server { vendor, is_up: true } => assert!(self.site.servers.lock().down.remove(vendor)),
                Step::Server { vendor, is_up: false } => assert!(self.site.servers.lock().down.insert(*vendor)),
                Step::Usage { slave, rate } => _ = self.rates.insert(slave.clone(), *rate),
                Step::Firewall { is_open } => self.site.is_firewall_open = *is_open,
                Step::HourlyChecks => self.is_hourly = true,
                Step::TokenUse(user) => self.site.wait_for_token_use(user, self.today),
            }
        }
    }

    /// Checks that the cluster grants what the vendor does, plus only the withdrawn licenses that the mail names.
    fn check_amount(&mut self, vendor: Vendor, mail: &str) {
        let mut owned = 0;
        let mut named = 0;
        for license in &self.site.servers.lock().licenses {
            if license.vendor != vendor || !license.days.contains(&self.today) {
                continue;
            }
            if !license.is_withdrawn {
                owned += license.amount;
            } else if mail.contains(&license.label) {
                named += license.amount;
            }
        }

        let served = vendor.amount_in(&self.site.cluster);
        let failure = format!("{vendor:?} grants {owned} and the cluster {served}, but the mail explains {named}");
        self.check(served == owned + named, failure);
    }

    /// Checks that a statement bills no more than was used, and lacks only the slaves and days that it names.
    fn check_statement(&mut self, from: Date, to: Date) {
        let statement = self.site.cluster.get(0, &format!("/api/v1/statement?from={from}&to={to}"));
        let date = |value: &Value| value.as_str().expect("a string").parse::<Date>().expect("a date");
        let is_named = |usage: &&Usage| {
            let mut entries = statement["missing_data"].as_array().into_iter().flatten();
            entries.any(|entry| {
                entry["slave"] == usage.slave && (date(&entry["from"])..=date(&entry["to"])).contains(&usage.day)
            })
        };

        let month = self.ledger.iter().filter(|usage| (from..=to).contains(&usage.day));
        let used: u64 = month.clone().map(|usage| usage.bytes).sum();
        let named: u64 = month.filter(is_named).map(|usage| usage.bytes).sum();
        let billed = statement["used_bytes"].as_u64().expect("a number");

        let is_right = (used - named..=used).contains(&billed);
        let [billed, used, named] = [billed, used, named].map(|bytes| bytes as f64 / GB as f64);
        self.check(is_right, format!("the statement from {from} bills {billed} of {used} GB, and names {named} GB"));
    }

    fn compare_mails(&mut self) {
        let expected = Path::new(ROOT).join(MAILS);
        let is_update = std::env::var_os("UPDATE").is_some();
        let actual = if is_update { expected.clone() } else { self.site.cluster.path("mails.txt") };
        fs::write(&actual, format!("{}\n", self.all_mails.trim_end())).expect("the file is writable");

        let diff = Command::new("diff").arg("-u").arg(expected).arg(actual).run();
        self.check(diff.is_success(), format!("the mails have changed; UPDATE=1 accepts them:\n{}", diff.text()));
    }

    fn check(&mut self, is_right: bool, failure: String) {
        if !is_right {
            self.failures.push(format!("{}: {}", self.today, failure.trim_end()));
        }
    }
}
