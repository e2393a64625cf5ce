//! Programs and libraries that tests need, and what happens if one is missing.

use std::cell::RefCell;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::{env, thread};

use crate::{Command, temp_dir};

/// Reports that a check cannot run because the prerequisite `name` is missing.
///
/// If `CI` is set, this panics unless `name` is in the comma-separated `QM_ALLOW_SKIP`. Otherwise it prints the skip,
/// and appends it to the file named by `QM_SKIP_LOG`, which `scripts/test` lists at the end.
#[track_caller]
pub fn skip(name: &str, reason: &str) {
    let variable = |key| env::var(key).unwrap_or_default();
    let is_allowed = variable("CI").is_empty() || variable("QM_ALLOW_SKIP").split(',').any(|item| item.trim() == name);
    assert!(is_allowed, "cannot skip {name} in CI: {reason}; add {name} to QM_ALLOW_SKIP to allow this");

    // The test runner would hide the output of `eprintln!`, because the test passes.
    let line = format!("{name}: {reason}\n");
    io::stderr().write_all(format!("skipped {line}").as_bytes()).expect("cannot write to standard error");

    let log = variable("QM_SKIP_LOG");
    if !log.is_empty() {
        let mut file = File::options().create(true).append(true).open(log).expect("cannot open QM_SKIP_LOG");
        file.write_all(line.as_bytes()).expect("cannot write to QM_SKIP_LOG");
    }
}

/// Something that a test needs, and that a machine with only the build tools lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Prerequisite {
    /// libfaketime, which changes the wall clock of a process.
    Faketime,
    /// A program in `PATH`.
    Program(&'static str),
    /// A Python or JavaScript package that the scripts install, such as `splunk-sdk-2.1.1`.
    Library(&'static str),
}

/// The programs that a test must require before it runs them.
const OPTIONAL_PROGRAMS: [&str; 4] = ["curl", "node", "openssl", "python3"];

/// The only prerequisites that a test in the short set of `scripts/test` may have.
const INSTALLED_BY_DEMO: [Prerequisite; 2] = [Prerequisite::Faketime, Prerequisite::Program("python3")];

thread_local! {
    static REQUIRED: RefCell<Vec<Prerequisite>> = const { RefCell::new(Vec::new()) };
}

/// Ends a test with a [`skip`] if a [`Prerequisite`] is missing, as in `require!(Faketime, Program("curl"))`.
#[macro_export]
macro_rules! require {
    ($($kind:ident $(($name:expr))?),+ $(,)?) => {
        if !($($crate::Prerequisite::$kind$(($name))?.require())&&+) {
            return;
        }
    };
}

impl Prerequisite {
    /// Returns true if this is installed, and otherwise reports a [`skip`].
    #[track_caller]
    pub fn require(self) -> bool {
        let name = self.name();
        let thread = thread::current();
        let test = thread.name().unwrap_or("a test");

        // This also fails on a machine that has the prerequisite, so that the test's author notices.
        let is_short_set = env::var("QM_TEST_SET").is_ok_and(|set| set == "short");
        assert!(
            !is_short_set || INSTALLED_BY_DEMO.contains(&self),
            "{test} needs {name}, which the demo does not install: move it out of the short set in tests/sets.txt"
        );

        if self.find().is_none() {
            skip(name, &format!("{test} needs {name}, which `scripts/cargo test` installs"));
            return false;
        }

        REQUIRED.with_borrow_mut(|required| required.push(self));
        match self {
            Prerequisite::Library(package) if package.starts_with("js-") => Prerequisite::Program("node").require(),
            Prerequisite::Library(_) => Prerequisite::Program("python3").require(),
            Prerequisite::Faketime | Prerequisite::Program(_) => true,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Prerequisite::Faketime => "libfaketime",
            Prerequisite::Program(name) | Prerequisite::Library(name) => name,
        }
    }

    fn find(self) -> Option<PathBuf> {
        let (folders, file) = match self {
            Prerequisite::Faketime => (library_folders(), "faketime/libfaketimeMT.so.1"),
            Prerequisite::Program(name) => (env::split_paths(&env::var_os("PATH")?).collect(), name),
            Prerequisite::Library(package) => (vec![clients_folder()?], package),
        };
        folders.into_iter().map(|folder| folder.join(file)).find(|path| path.exists())
    }

    /// Panics unless the test has required this. Otherwise, only a machine that lacks it would reveal the omission.
    #[track_caller]
    fn path(self) -> PathBuf {
        let is_test_thread = thread::current().name().is_some();
        let is_required = REQUIRED.with_borrow(|required| required.contains(&self));
        assert!(is_required || !is_test_thread, "begin this test with `require!({self:?});`");

        self.find().unwrap_or_else(|| panic!("{} not found", self.name()))
    }
}

fn library_folders() -> Vec<PathBuf> {
    let by_architecture = fs::read_dir("/usr/lib").expect("cannot list /usr/lib").flatten().map(|entry| entry.path());
    by_architecture.chain(["/usr/lib64", "/usr/lib", "/usr/local/lib"].map(PathBuf::from)).collect()
}

/// Returns the directory into which `scripts/setup` installs the client libraries.
fn clients_folder() -> Option<PathBuf> {
    let candidates = [
        ("QUARTERMASTER_CLIENTS", ""),
        ("QUARTERMASTER_CACHE", "clients"),
        ("XDG_CACHE_HOME", "quartermaster/clients"),
        ("HOME", ".cache/quartermaster/clients"),
    ];
    candidates.into_iter().find_map(|(variable, below)| Some(PathBuf::from(env::var_os(variable)?).join(below)))
}

/// Returns the directory of a [`Prerequisite::Library`].
#[track_caller]
pub fn client_library(package: &'static str) -> PathBuf {
    Prerequisite::Library(package).path()
}

pub(crate) fn faketime_library() -> PathBuf {
    Prerequisite::Faketime.path()
}

/// Panics if the test runs an optional program that it has not required.
pub(crate) fn check_program(program: &OsStr) {
    if let Some(name) = OPTIONAL_PROGRAMS.into_iter().find(|name| program == *name) {
        Prerequisite::Program(name).path();
    }
}

/// Asserts that promtool accepts a response of `/metrics`.
#[track_caller]
pub fn lint_metrics(text: &str) {
    require!(Program("promtool"));

    let folder = temp_dir();
    fs::write(folder.path().join("metrics"), text).expect("cannot write the metrics");
    Command::shell("promtool check metrics <metrics").current_dir(&folder).run().succeeds();
}
