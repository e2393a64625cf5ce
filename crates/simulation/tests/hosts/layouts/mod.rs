//! Crosses the ways in which programs write and rotate their logs with the ways in which an agent is run. `table.txt`
//! has the layouts and their results.

pub(crate) mod program;

use std::fs;
use std::path::Path;

use quartermaster_core::domain::state::NEWEST_RULES;
use quartermaster_testkit::world::DAY_MS;
use quartermaster_types::api::{Timestamp, UNCOUNTED_SUBJECT_PREFIX};
use serde_json::{Value, json};

use self::program::Program;
use crate::host::{SCAN_SECONDS, Setup};
use crate::scenarios::site;
use crate::site::Site;

const STEPS: [&str; 3] = ["morning", "noon", "evening"];
const HOUR_MS: u64 = 3_600_000;
const EXACT: &str = "=";
const DOUBT: &str = "?";

/// A column of the table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Schedule {
    Running,
    EachStep,
    Evening,
    Noon,
    Absent,
    Upgrade,
}

impl Schedule {
    const ALL: [Schedule; 6] =
        [Schedule::Running, Schedule::EachStep, Schedule::Evening, Schedule::Noon, Schedule::Absent, Schedule::Upgrade];

    fn days(self) -> u64 {
        if self == Schedule::Absent { 11 } else { 4 }
    }

    fn scans_after(self, day: u64, step: &str) -> bool {
        match self {
            Schedule::Running | Schedule::EachStep | Schedule::Upgrade => true,
            Schedule::Evening => step == "evening",
            Schedule::Noon => step == "noon",
            Schedule::Absent => step == "evening" && day < 2,
        }
    }
}

/// A paragraph of the table.
#[derive(Clone, Copy)]
struct Layout<'a>(&'a str);

impl<'a> Layout<'a> {
    /// Returns the rest of each line that begins with a key.
    fn values(self, key: &'a str) -> impl Iterator<Item = &'a str> {
        self.0.lines().filter_map(move |line| Some(line.strip_prefix("  ")?.strip_prefix(key)?.trim()))
    }

    /// Returns the text of each cell.
    fn play(self) -> [String; 6] {
        std::thread::scope(|scope| {
            let threads = Schedule::ALL.map(|schedule| scope.spawn(move || Cell::play(self, schedule)));
            threads.map(|thread| thread.join().expect("a result"))
        })
    }

    /// Returns true if a release was exact in a column in which the current agent is not, or reports a gap.
    fn is_worse_than_a_release(self, cells: &[String]) -> bool {
        let releases = self.values("0.").map(|row| row.split_whitespace().skip(1));
        releases
            .flat_map(|row| row.zip(cells))
            .any(|(old, new)| old.starts_with(EXACT) && new.trim_end_matches(DOUBT) != EXACT)
    }
}

/// One layout under one schedule.
struct Cell<'a> {
    layout: Layout<'a>,
    site: Site,
    program: Program,
}

impl<'a> Cell<'a> {
    fn new(layout: Layout<'a>, is_service: bool) -> Cell<'a> {
        let mut site = site(NEWEST_RULES, Setup { name: "web-1".to_owned(), is_service, ..Setup::default() });
        let host = &mut site.hosts[0];
        let root = host.folder.path().join("logs");
        let path = root.join(layout.values("watch").next().expect("a watch").trim_start_matches('.'));
        let exclude = layout.values("exclude").next().map(|pattern| [pattern]);
        let count_compressed = layout.values("count_compressed").next().map(|_| true);
        host.settings["watch"] = json!([{"path": path, "exclude": exclude, "count_compressed": count_compressed}]);

        let program = Program::new(&host.machine, root);
        Cell { layout, site, program }
    }

    /// Plays all days, and returns the text of the cell.
    fn play(layout: Layout<'a>, schedule: Schedule) -> String {
        let mut cell = Cell::new(layout, schedule == Schedule::Running);
        let start_ms = cell.site.cluster.now_ms();
        cell.run_commands("before");
        cell.scan();

        for day in 0..schedule.days() {
            for (hour, step) in [1, 12, 23].into_iter().zip(STEPS) {
                cell.site.cluster.advance_to(start_ms + day * DAY_MS + hour * HOUR_MS);
                if schedule == Schedule::Upgrade && day == 2 && step == "morning" {
                    cell.site.hosts[0].setup.is_service = true;
                } else {
                    cell.pause();
                }

                if day > 0 && step == "morning" {
                    cell.run_commands("night");
                }
                cell.run_commands(step);
                cell.run_commands("always");
                if schedule.scans_after(day, step) {
                    cell.scan();
                }
            }
        }
        cell.result()
    }

    fn run_commands(&mut self, key: &'a str) {
        for command in self.layout.values(key).flat_map(|line| line.split("; ")) {
            self.site.cluster.advance_to(self.site.cluster.now_ms() + 5);
            if command == "pause" {
                self.pause();
            } else {
                self.program.run(&expand(command, self.site.cluster.now_ms()));
            }
        }
    }

    /// Lets a service scan. It is suspended between the steps, and would otherwise consider itself to have been away.
    fn pause(&mut self) {
        if self.site.hosts[0].setup.is_service {
            self.scan();
        }
    }

    fn scan(&mut self) {
        self.site.cluster.advance_to(self.site.cluster.now_ms() + 3_000);
        let result = self.site.hosts[0].run(SCAN_SECONDS);
        assert_eq!(result.transpose().err(), None);
    }

    fn result(mut self) -> String {
        self.site.hosts[0].terminate();
        self.site.hosts[0].setup.is_service = false;
        self.scan();

        let billed: u64 = self.site.bills().values().flat_map(|days| days.values()).sum();
        let percent = (billed as f64 / self.program.written as f64 - 1.0) * 100.0;
        let mut text = if billed == self.program.written { EXACT.to_owned() } else { format!("{percent:+.1}%") };
        let missing = self.site.missing_entries("web-1");
        let is_doubt =
            |entry: &Value| entry["path"].as_str().is_some_and(|it| it.starts_with(UNCOUNTED_SUBJECT_PREFIX));
        if !missing.iter().all(is_doubt) {
            text += ",gap";
        } else if !missing.is_empty() {
            text += DOUBT;
        }
        text
    }
}

/// Replaces the variables in a command.
fn expand(command: &str, now_ms: u64) -> String {
    let time = |days_ago: u64, format| Timestamp::from_millis(now_ms - days_ago * DAY_MS).0.format(format).to_string();
    command
        .replace("{day}", &time(0, "%Y%m%d"))
        .replace("{day-1}", &time(1, "%Y%m%d"))
        .replace("{day-2}", &time(2, "%Y%m%d"))
        .replace("{hour}", &time(0, "%H"))
        .replace("{id}", &(now_ms / HOUR_MS % 1_000).to_string())
        .replace("{ring}", &(now_ms / DAY_MS % 3).to_string())
        .replace("{ring-1}", &((now_ms / DAY_MS - 1) % 3).to_string())
}

#[test]
fn no_layout_is_counted_worse_than_by_a_release() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/hosts/layouts/table.txt");
    let table = fs::read_to_string(&path).unwrap();
    let filter = std::env::var("QM_LAYOUT").unwrap_or_default();
    let is_update = std::env::var_os("UPDATE").is_some();

    let mut paragraphs: Vec<String> = table.trim_end().split("\n\n").map(str::to_owned).collect();
    let mut failures = Vec::new();
    for paragraph in paragraphs.iter_mut().filter(|text| !text.starts_with('#') && text.contains(&filter)) {
        let layout = Layout(paragraph.split("\n  now ").next().unwrap());
        let cells = layout.play();
        let row = cells.each_ref().map(|cell| format!("{cell:13}")).concat();
        let actual = format!("{}\n  now      {}", layout.0, row.trim_end());

        let is_wrong = layout.is_worse_than_a_release(&cells) || row.contains("=,gap");
        if is_wrong && layout.values("choice").next().is_none() {
            failures.push(format!("worse than a release, or a false gap: {actual}"));
        } else if actual != *paragraph && !is_update {
            failures.push(format!("changed; accept it with UPDATE=1: {actual}"));
        }
        *paragraph = actual;
    }

    if is_update {
        fs::write(path, paragraphs.join("\n\n") + "\n").unwrap();
    }
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

#[test]
fn the_place_of_the_date_in_a_name_changes_no_result() {
    let paragraphs = include_str!("table.txt").split("\n\n");
    let dated: Vec<&str> =
        paragraphs.filter(|text| text.contains("write app-{day}") || text.contains("db-{day}")).collect();
    assert!(dated.len() >= 10);

    for paragraph in dated {
        let expected: Vec<&str> = Layout(paragraph).values("now").flat_map(str::split_whitespace).collect();
        for prefix in ["", "u_ex"] {
            let renamed = paragraph.replace("app-", prefix).replace("db-", prefix);
            assert_eq!(Layout(&renamed).play()[..], expected, "{renamed}");
        }
    }
}

#[test]
fn logs_whose_ids_look_like_dates_are_counted_exactly() {
    for night in [
        "write job261101.log 2; pack job261101.log %.{day}.gz; rm job261101.log",
        "write job261101.log 2; shift job261101.log.#.gz 14; mv job261101.log %.1; gzip job261101.log.1",
        "rm *.gz; pack job261101.log %.gz",
    ] {
        let text = format!("  watch *.log\n  night {night}\n  always write job261101.log; write job261102.log");
        assert_eq!(Layout(&text).play(), [EXACT; 6], "{text}");
    }
}

#[test]
fn other_archives_beside_dated_logs_are_neither_usage_nor_a_gap() {
    for arrival in ["pack ../x 20250101.log.gz", "zip ../x 20250101.log.zip", "pack ../x other/{day}.sql.gz"] {
        let night = format!("gzip {{day-1}}.log; empty ../x; other ../x distinct; {arrival}");
        for watch in [".", "*.log"] {
            let text = format!("  watch {watch}\n  night {night}\n  always write {{day}}.log");
            assert_eq!(Layout(&text).play(), [EXACT; 6], "{text}");
        }
    }
}

#[test]
fn dated_logs_that_are_edited_and_gzipped_count_once() {
    let text = "  watch *.log
  night edit {day-1}01.log x.tmp; mv x.tmp {day-1}01.log; edit {day-1}23.log x.tmp; mv x.tmp {day-1}23.log; gzip *.log
  always write {day}{hour}.log";
    for schedule in [Schedule::Running, Schedule::EachStep, Schedule::Evening] {
        assert_eq!(Cell::play(Layout(text), schedule), EXACT, "{schedule:?}");
    }
}

#[test]
fn a_short_log_is_recognized_in_archives_with_another_name() {
    let text = "  watch *.json
  night write prod_server.json; pack prod_server.json prod-{day-1}-1.json.gz; rm prod_server.json
  always write prod_server.json 1";
    assert_eq!(Layout(text).play(), [EXACT; 6]);
}
