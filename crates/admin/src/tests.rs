//! Tests of the whole command line: parsing, help and exit codes.

use std::ffi::OsString;
use std::path::Path;

use clap::CommandFactory as _;
use quartermaster_cli::{Exit, help};
use quartermaster_client::{ApiError, Attempt, ClientError};

use super::*;

fn parse(args: impl IntoIterator<Item: Into<OsString> + Clone>) -> Result<Cli, clap::Error> {
    Cli::parse_without_variables(args)
}

#[test]
fn the_command_definitions_are_consistent() {
    Cli::command().debug_assert();
}

#[test]
fn every_command_and_argument_has_help() {
    fn walk(command: &clap::Command, path: &str) {
        for sub in command.get_subcommands().filter(|sub| sub.get_name() != "help") {
            let path = format!("{path} {}", sub.get_name());
            assert!(sub.get_about().is_some(), "{path} has no help");
            for argument in sub.get_arguments() {
                assert!(argument.get_help().is_some() || argument.get_id() == "help", "{path} {}", argument.get_id());
            }
            walk(sub, &path);
        }
    }
    walk(&Cli::command(), "quartermaster");
}

/// Returns every command below `command`, with its path.
pub(crate) fn subcommands<'a>(command: &'a clap::Command, path: &str) -> Vec<(String, &'a clap::Command)> {
    let direct = command.get_subcommands().filter(|sub| sub.get_name() != "help");
    let with_descendants = |sub: &'a clap::Command| {
        let path = format!("{path} {}", sub.get_name());
        let descendants = subcommands(sub, &path);
        std::iter::once((path, sub)).chain(descendants)
    };
    direct.flat_map(with_descendants).collect()
}

#[test]
fn every_command_has_an_example_and_every_example_parses() {
    let root = help::for_terminal(Cli::command());
    let mut problems = Vec::new();
    for (path, command) in subcommands(&root, "quartermaster").into_iter().chain([("quartermaster".to_owned(), &root)])
    {
        let examples = help::examples(&command.get_after_help().expect("examples").to_string());
        if !examples.iter().any(|example| help::invokes(example, &path)) {
            problems.push(format!("{path} has no example"));
        }
        for example in examples {
            // clap would wrap a longer line, which could then not be copied.
            if example.lines().any(|line| line.chars().count() > 100) {
                problems.push(format!("longer than 100 columns: {example}"));
            }
            let Some(start) = example.find("quartermaster ") else { continue };
            let words = commands_of(&example[start..]).concat();
            if let Err(error) = parse(["quartermaster".to_owned()].into_iter().chain(words)) {
                problems.push(format!("{example}: {error}"));
            }
        }
    }
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

#[test]
fn every_visible_command_is_in_exactly_one_group() {
    let mut root = Cli::command();
    root.build();
    let mut visible: Vec<&str> =
        root.get_subcommands().filter(|sub| !sub.is_hide_set()).map(clap::Command::get_name).collect();
    let mut grouped = help::GROUPS.map(|(_, names)| names).concat();
    visible.sort_unstable();
    grouped.sort_unstable();
    assert_eq!(grouped, visible);
}

#[test]
fn every_put_command_is_also_called_create() {
    for (path, command) in subcommands(&Cli::command(), "quartermaster") {
        assert!(command.get_name() != "put" || command.get_visible_aliases().any(|alias| alias == "create"), "{path}");
    }
}

#[test]
fn the_documented_commands_are_accepted() {
    for line in [
        "license sign --format native --key k --claims c --out o",
        "license add FILE --addr http://127.0.0.1:1,http://127.0.0.1:2 --ca ca --user u --password-file p",
        "license add FILE --addr http://127.0.0.1:1 --token-file t",
        "license keygen --algorithm rsa --out k",
        "license inspect f",
        "license list -o json",
        "license remove abc",
        "--addr http://127.0.0.1:1 pool list",
        "pool create a --quota 50MB --slave *",
        "slave list",
        "usage report --slave g --sequence 1 --bytes 5",
        "usage history --by sourcetype",
        "user create u --role admin --new-password-file f",
        "token create --label x --ttl 90d",
        "journal tail --follow",
        "journal show 5",
        "journal verify",
        "journal verify --data-dir d",
        "cluster members",
        "cluster promote 2",
        "cluster remove 2 --yes",
        "cluster transfer 2",
        "cluster cert --operator-dir o --data-dir d",
        "cluster reset-admin --operator-dir o --data-dir d",
        "cluster ticket --operator-dir o --out t --host h",
        "cluster join --ticket t --data-dir d --node-name n --peer h:1 --api https://h:2",
        "serve --data-dir d --listen 127.0.0.1:1 --peer-listen 127.0.0.1:2 --metrics-listen 127.0.0.1:3 --plain-http",
        "agent --config agent.toml",
        "agent --state-dir d --watch /var/log --sourcetype log --once --addr http://127.0.0.1:1 --token-file t",
        "agent status --state-dir d",
        "health readyz",
        "key trust f --label l",
        "group activate Free",
        "pool ls",
        "pool rm a",
        "pool add a --quota 1.5TB",
        "user delete u",
        "user add u --role a\\,b",
        "license rm abc",
        "token delete 5",
        "login --label x --out f",
        "slave forget --silent-for 7d --yes",
        "slave list -o csv",
        "usage history --by slave",
        "cluster remove n2 --yes",
        "settings set --zone UTC",
        "completion bash",
        "version",
    ] {
        let args = std::iter::once("quartermaster").chain(line.split(' '));
        assert!(parse(args).is_ok(), "{line}");
    }
}

#[test]
fn the_parser_rejects_invalid_arguments() {
    for line in [
        "",
        "nonsense",
        "license sign --format gold --key k --claims c",
        "license add",
        "pool create a",
        "pool create a --quota 1,5TB",
        "usage report --slave g --bytes 5",
        "usage report --slave g --sequence 1",
        "role put r --right everything",
        "pool list --timeout never",
        "serve",
        "serve --data-dir d --listen nowhere",
        "user create u --password secret",
    ] {
        let args = std::iter::once("quartermaster").chain(line.split(' ').filter(|word| !word.is_empty()));
        let error = parse(args).map(|_| ()).expect_err(line);
        assert_eq!(error.exit_code(), 2, "{line}");
    }
}

#[test]
fn help_shows_every_exit_code_and_there_are_no_others() {
    let help = Cli::command().render_help().to_string();
    let shown: Vec<u8> = help
        .lines()
        .skip_while(|line| *line != "Exit codes:")
        .skip(1)
        .map_while(|line| line.split_whitespace().next().and_then(|word| word.parse().ok()))
        .collect();
    assert_eq!(shown, Exit::ALL.map(|exit| exit as u8));
}

#[test]
fn client_errors_map_to_exit_codes() {
    let tried = vec![Attempt { node: "http://n1".to_owned(), why: "connection refused".to_owned() }];
    let refused = |status| ClientError::Refused {
        node: "http://n1".to_owned(),
        status,
        error: Box::new(ApiError { code: "no".to_owned(), message: "no".to_owned(), ..ApiError::default() }),
        retry_after: None,
    };
    for (error, exit) in [
        (ClientError::Config("bad".to_owned()), Exit::Usage),
        (ClientError::NoNode { tried: tried.clone() }, Exit::NoNode),
        (ClientError::NotServed { tried: tried.clone(), retry_after: None }, Exit::Unhealthy),
        (ClientError::Unknown { tried, key: "k".to_owned() }, Exit::Unhealthy),
        (refused(400), Exit::Refused),
        (refused(401), Exit::NotAllowed),
        (refused(403), Exit::NotAllowed),
        (refused(404), Exit::NotFound),
        (refused(409), Exit::Refused),
        (refused(422), Exit::Refused),
        (refused(429), Exit::NotAllowed),
        (refused(500), Exit::Failed),
        // This response is a proxy's own page, and not an error of the API.
        (
            ClientError::Refused { node: String::new(), status: 404, error: Box::default(), retry_after: None },
            Exit::Failed,
        ),
    ] {
        assert_eq!(Failure::from(error.clone()).exit, exit, "{error:?}");
    }
}

#[test]
fn a_failure_lists_the_attempts_and_a_hint() {
    let tried = vec![Attempt { node: "http://10.0.0.99:8089".to_owned(), why: "connection refused".to_owned() }];
    let text = Failure::from(ClientError::NoNode { tried }).to_string();
    let lines: Vec<&str> = text.lines().collect();
    assert_eq!(lines[0], "error: no node responded");
    assert_eq!(lines[1], "  tried http://10.0.0.99:8089: connection refused");
    assert!(lines[2].starts_with("  hint: set --addr or QUARTERMASTER_ADDR"));
}

/// The commands in a page's code blocks, split into arguments. A comment, a pipe or a redirection ends a command.
fn commands_of(page: &str) -> Vec<Vec<String>> {
    let joined = page.replace("\\\n", " ");
    let lines = joined.split("```").flat_map(|block| {
        // In a transcript, lines without a prompt are output.
        let start = if block.starts_with("console") { "$ quartermaster " } else { "quartermaster " };
        block.lines().filter_map(move |line| line.trim().strip_prefix(start))
    });
    let words = |line: &str| {
        let mut words = Vec::new();
        let mut word = String::new();
        let mut quote = None;
        for letter in line.chars().chain([' ']) {
            match (letter, quote) {
                (_, Some(open)) if letter == open => quote = None,
                ('"' | '\'', None) => quote = Some(letter),
                (' ', None) => words.extend(Some(std::mem::take(&mut word)).filter(|word| !word.is_empty())),
                _ => word.push(letter),
            }
        }
        words
    };
    let ends = |word: &String| !matches!(word.as_str(), "|" | ">" | "<" | "&" | "&&" | "#" | ";" | "-->");
    lines.map(|line| words(line).into_iter().take_while(ends).collect()).collect()
}

/// Replaces the manual's shell expressions with values that a shell could give them.
fn expanded(page: String) -> String {
    let values = [
        ("$(date -u +%F)", "2026-01-31"),
        (r#"$(( $(date -ud "$day" +%s) / 86400 ))"#, "20484"),
        ("$(date +%F)", "2026-01-31"),
        ("$day", "2026-01-31"),
        ("${size%%[!0-9]*}", "4096"),
        ("$@", ""),
    ];
    values.into_iter().fold(page, |page, (expression, value)| page.replace(expression, value))
}

/// Replaces a placeholder with a value of its type, as a reader would.
fn filled_in(word: &str) -> String {
    let value = match word {
        "DAYS" | "ID" | "SEQ" => "1",
        "DAY" => "2026-01-31",
        "DURATION" => "2d",
        "SIZE" => "20GB",
        other => other,
    };
    value.to_owned()
}

#[test]
fn every_command_in_the_docs_is_accepted() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let folders = ["", "contributing", "dialects", "guides", "operate", "reference"];
    let pages = folders.map(|folder| std::fs::read_dir(root.join("docs").join(folder)).expect("the manual"));
    let pages = pages.into_iter().flatten().map(|page| page.expect("a page").path());
    // This page is generated from the parser, and has synopses such as `login [OPTIONS]`.
    let pages = pages.filter(|path| !path.ends_with("reference/commands.md"));
    let mut seen = 0;
    for path in pages.chain([root.join("README.md")]).filter(|path| path.extension().is_some_and(|end| end == "md")) {
        let page = std::fs::read_to_string(&path).expect("a page");
        for words in commands_of(&expanded(page)) {
            seen += 1;
            let args = std::iter::once("quartermaster".to_owned()).chain(words.iter().map(|word| filled_in(word)));
            if let Err(error) = parse(args) {
                assert!(!error.use_stderr(), "{}: quartermaster {}: {error}", path.display(), words.join(" "));
            }
        }
    }
    assert!(seen > 20, "{seen} commands");
}

#[test]
fn a_hint_works_for_a_name_that_begins_with_a_dash() {
    use quartermaster_presentation::health::{option, with_name};
    for name in ["web", "--yes", "-x"] {
        for hint in [
            with_name("source show", name, ""),
            with_name("pool edit", name, "--quota 1GB --replay 30d"),
            with_name("slave move", name, "--to other"),
            format!("usage history --top {}", option("--pool", name)),
        ] {
            let parsed = parse(["quartermaster"].into_iter().chain(hint.split(' ')));
            assert!(format!("{:?}", parsed.expect(&hint)).contains(&format!("{name:?}")), "{hint}");
        }
    }
}

#[test]
fn every_command_has_a_page() {
    let dir = tempfile::tempdir().expect("a directory");
    let out = dir.path().join("new/man");
    let command = ["quartermaster", "man", "--out-dir", &out.to_string_lossy()];
    parse(command).expect("good arguments").run(FullServer::default()).expect("pages");
    for (page, text) in [("quartermaster", ".SH \"EXIT CODES\""), ("quartermaster-cluster-init", r"\fB\-\-zone\fR")] {
        let page = std::fs::read_to_string(out.join(format!("{page}.1"))).expect("a page");
        assert!(page.contains(text), "{page}");
    }
}
