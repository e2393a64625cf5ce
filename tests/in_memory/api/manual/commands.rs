//! The commands, client options and exit codes, from the output of `--help`.

use quartermaster_cli::help::GROUPS;
use quartermaster_testkit::Command;

use super::check_page;
use super::markdown::{code, description, table};

/// The indentation of a description that clap prints below its option.
const CONTINUATION: &str = "          ";

/// A subcommand, argument, option or exit code.
struct Entry {
    name: String,
    text: String,
}

/// Returns the help of a command such as `pool edit`, without wrapped lines.
fn help(path: &str) -> String {
    let command = Command::new(env!("CARGO_BIN_EXE_quartermaster")).env("COLUMNS", "10000");
    command.args(format!("{path} --help").trim()).run().succeeds().stdout()
}

/// Returns the entries below a heading, except for those that every command has.
fn entries(help: &str, heading: &str) -> Vec<Entry> {
    let below = help.lines().skip_while(|line| !line.starts_with(heading)).skip(1);
    let mut entries: Vec<Entry> = Vec::new();
    for line in below.filter(|line| !line.trim().is_empty()).take_while(|line| line.starts_with(' ')) {
        let text = line.trim();
        if !line.starts_with(CONTINUATION) {
            let (name, text) = text.split_once("  ").unwrap_or((text, ""));
            entries.push(Entry { name: name.to_owned(), text: text.trim().to_owned() });
            continue;
        }

        let entry = entries.last_mut().expect("a description follows its option");
        if !entry.text.is_empty() {
            let separator = if entry.text.ends_with(['.', ':']) || text.starts_with('[') { " " } else { ". " };
            entry.text += separator;
        }
        match text.strip_prefix("- ").and_then(|choice| choice.split_once(':')) {
            Some((value, meaning)) => entry.text += &format!("`{value}`: {}", meaning.trim()),
            None => entry.text += text,
        }
    }
    entries.retain(|entry| !["help", "-h, --help", "-V, --version"].contains(&entry.name.as_str()));
    entries
}

fn table_of_entries(title: &str, entries: &[Entry]) -> String {
    // clap prints an unset variable as `[env: NAME=]`.
    let rows = entries.iter().map(|entry| [code(&entry.name), description(&entry.text.replace("=]", "]"))]);
    table([title, "meaning"], rows)
}

fn table_of_commands(title: &str, parent: &str, commands: &[Entry]) -> String {
    let rows = commands.iter().map(|command| {
        let anchor = format!("{parent} {}", command.name).trim().replace(' ', "-");
        [format!("[`{}`](#{anchor})", command.name), description(&command.text)]
    });
    table([title, "purpose"], rows)
}

/// Returns the sections of a command and its subcommands.
fn sections(path: &str) -> String {
    let help = help(path);
    let (about, rest) = help.split_once("\n\nUsage: ").expect("the help has no usage");
    let (usage, rest) = rest.split_once("\n\n").expect("the help has no options");
    let (lists, rest) = rest.split_once("\nExamples:\n").expect("the help has no examples");
    let (examples, notes) = rest.split_once("\n\n").expect("the help has no footer");

    let mut blocks = vec![
        format!("{} {path}", if path.contains(' ') { "###" } else { "##" }),
        format!("{}.", description(about)),
        format!("```text\n{}\n```", usage.lines().map(str::trim).collect::<Vec<_>>().join("\n")),
    ];
    for heading in lists.lines().filter(|line| line.starts_with(char::is_alphabetic)) {
        let title = heading.trim_end_matches(':').to_lowercase();
        let entries = entries(lists, heading);
        if title == "commands" {
            blocks.push(table_of_commands(&title, path, &entries));
        } else if !entries.is_empty() {
            blocks.push(table_of_entries(&title, &entries));
        }
    }

    blocks.push(format!("```sh\n{}\n```", examples.trim_start().replace("\n  ", "\n")));
    for note in notes.split("\n\n").filter(|note| !note.starts_with("See `quartermaster --help`")) {
        let has_layout = note.contains("\n ");
        blocks.push(if has_layout { format!("```text\n{note}\n```") } else { format!("{}.", description(note)) });
    }

    blocks.extend(entries(lists, "Commands:").iter().map(|command| sections(&format!("{path} {}", command.name))));
    blocks.join("\n\n")
}

pub(super) fn client_options() -> String {
    table_of_entries("option", &entries(&help(""), "Client options:"))
}

#[test]
fn the_page_of_commands_is_current() {
    let help = help("");
    let mut overview = Vec::new();
    let mut details = Vec::new();
    for (heading, _) in GROUPS {
        let commands = entries(&help, heading);
        overview.push(table_of_commands(&heading.to_lowercase(), "", &commands));
        details.extend(commands.iter().map(|command| sections(&command.name)));
    }
    check_page("commands.md", &[("overview", overview.join("\n\n")), ("commands", details.join("\n\n"))]);
}

#[test]
fn the_page_of_exit_codes_is_current() {
    let codes = |path: &str| table_of_entries("code", &entries(&help(path), "Exit codes:"));
    check_page("exit-codes.md", &[("general", codes("")), ("seat-run", codes("seat run"))]);
}
