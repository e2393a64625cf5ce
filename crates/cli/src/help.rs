//! The layout of `--help` and the man pages: commands in groups, client options at the top level only, and examples
//! for every command.
//!
//! Arguments are parsed and completed with the plain `Cli::command`, in which nothing is hidden.

use clap::{Arg, Command};

/// The top-level commands, in the order in which `--help` lists them.
pub const GROUPS: [(&str, &[&str]); 7] = [
    ("Basic commands", &["login", "logout", "whoami", "context", "status"]),
    ("License commands", &["license", "key", "group", "seat", "source", "renewals"]),
    ("Usage commands", &["usage", "statement", "pool", "stack", "slave", "agent"]),
    ("Access commands", &["user", "user-group", "role", "token", "oidc"]),
    ("Cluster commands", &["serve", "cluster", "settings", "config", "backup", "health"]),
    ("Audit commands", &["journal", "report"]),
    ("Other commands", &["completion", "man", "version", "help"]),
];

const CLIENT_OPTIONS: &str = "See `quartermaster --help` for client options such as --addr, --dry-run and --output.";

/// The grouped commands are passed as `before-help`, because clap has only one heading for subcommands.
const TEMPLATE: &str = "{about}\n\n{usage-heading} {usage}\n\n{before-help}{all-args}{after-help}";

/// Returns the command tree for `--help`.
pub fn for_terminal(root: Command) -> Command {
    let mut root = with_examples(root, CLIENT_OPTIONS);
    // Building adds the `help` command.
    root.build();
    let groups = GROUPS.map(|(heading, names)| format_group(&root, heading, names)).join("\n\n");
    root.mut_subcommands(|command| command.hide(true))
        .override_usage("quartermaster [OPTIONS] <COMMAND>")
        .before_help(groups)
        .help_template(TEMPLATE)
}

/// Returns the command tree for the man pages, which refer to the client options under SEE ALSO.
pub(super) fn for_man_pages(root: Command) -> Command {
    let mut root = with_examples(root, "").disable_help_subcommand(true);
    root.build();
    root
}

fn format_group(root: &Command, heading: &str, names: &[&str]) -> String {
    let header = root.get_styles().get_header();
    let literal = root.get_styles().get_literal();
    let width = root.get_subcommands().map(|command| command.get_name().len()).max().unwrap_or_default();
    let line = |name: &&str| {
        let about = root.find_subcommand(name)?.get_about()?;
        Some(format!("\n  {literal}{name:width$}{literal:#}  {about}"))
    };
    format!("{header}{heading}:{header:#}{}", names.iter().filter_map(line).collect::<String>())
}

/// Returns a tree in which each subcommand hides the client options, and ends with its examples and `footer`.
fn with_examples(root: Command, footer: &str) -> Command {
    let globals = root.get_arguments().filter(|arg| arg.is_global_set());
    let hidden: Vec<Arg> = globals.map(|arg| arg.clone().hide(true)).collect();
    let text = help_text(&root);
    root.mut_subcommands(|command| {
        // clap does not propagate a global option to a command that already has it, so these copies take its place.
        let is_missing = |arg: &&Arg| command.get_arguments().all(|own| own.get_id() != arg.get_id());
        let missing: Vec<Arg> = hidden.iter().filter(is_missing).cloned().collect();
        add_examples(command.args(missing), "quartermaster", &text, footer)
    })
}

/// A command without examples of its own gets those of its parent that invoke it.
fn add_examples(command: Command, parent_path: &str, parent_text: &str, footer: &str) -> Command {
    let path = format!("{parent_path} {}", command.get_name());
    let mut text = help_text(&command);
    if examples(&text).is_empty() {
        let inherited = examples(parent_text).into_iter().filter(|example| invokes(example, &path));
        text = format!("Examples:\n{}\n\n{text}", inherited.collect::<Vec<_>>().join("\n"));
    }
    command
        .mut_subcommands(|subcommand| add_examples(subcommand, &path, &text, footer))
        .after_help(format!("{}\n\n{footer}", text.trim_end()).trim_end().to_owned())
}

/// Returns the examples and notes of a command.
pub(super) fn help_text(command: &Command) -> String {
    command.get_after_help().map_or_default(ToString::to_string)
}

/// Returns the examples in a help text, each with its continuation lines.
pub fn examples(text: &str) -> Vec<String> {
    let mut examples: Vec<String> = Vec::new();
    for line in text.lines().skip_while(|line| *line != "Examples:").skip(1).take_while(|line| !line.is_empty()) {
        match examples.last_mut().filter(|example| example.ends_with('\\')) {
            Some(example) => example.extend(["\n", line]),
            None => examples.push(line.to_owned()),
        }
    }
    examples
}

/// True if `example` runs the command `path`, such as `quartermaster pool list`, or one of its subcommands.
pub fn invokes(example: &str, path: &str) -> bool {
    format!("{example} ").contains(&format!("{path} "))
}
