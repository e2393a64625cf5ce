//! Reads crontab lines from the manual, and turns their output into mails that are the same in every run.

use super::vendors::Vendor;
use crate::guides::procedures::block;

/// Returns the command of the page's crontab line that contains `text`, as cron passes it to the shell.
pub(super) fn command(page: &str, text: &str) -> String {
    let page = crate::guides::read(page);
    // This matches the lines that run at a fixed minute, every hour or every day.
    let mut commands = page.lines().filter_map(|line| match line.trim().splitn(6, ' ').collect::<Vec<_>>()[..] {
        [minute, _hour, "*", "*", "*", command] if minute.parse::<u8>().is_ok() => Some(command),
        _ => None,
    });
    let command = commands.find(|command| command.contains(text)).expect(text);

    // Cron's own PATH lacks the directory into which the manual installs the tarball's program and the scripts.
    let crontab = page.split("```").skip(1).step_by(2).find(|block| block.contains(command)).expect(command);
    assert!(crontab.contains("PATH=/usr/local/bin:"), "the crontab needs a PATH line: {crontab}");
    assert!(!command.replace(r"\%", "").contains('%'), "cron ends a command at an unescaped %: {command}");
    let token = crontab.lines().find(|line| line.starts_with("QUARTERMASTER_TOKEN_FILE="));
    token.map_or_default(|line| format!("export {line}; ")) + &command.replace(r"\%", "%")
}

/// Returns the command of a vendor's nightly import. The manual has only Immuta's, because the others can be mirrored.
/// Their lines are those of version 0.15, which must keep working.
pub(super) fn import(vendor: Vendor) -> String {
    let path = match vendor {
        Vendor::Splunk => "/services/licenser/licenses?output_mode=json&count=0",
        Vendor::Elasticsearch => "/_license?accept_enterprise=true",
        Vendor::Redis => "/v1/license",
        Vendor::Immuta => return command(super::IMPORT_PAGE, vendor.example_url()),
    };
    format!(
        "export QUARTERMASTER_TOKEN_FILE=import.token; curl -fsSn -m 60 '{}{path}' | quartermaster license issue --from - \
         2>&1 | grep -Ev '^(unchanged|skipped|note)'",
        vendor.example_url()
    )
}

/// Returns the names and the texts of the scripts that the manual installs in `/usr/local/bin`.
pub(super) fn scripts() -> [(&'static str, String); 2] {
    [
        ("check_quartermaster", block(super::CHECK_PAGE, "exec quartermaster status --check")),
        ("report_backups", block(super::REPORT_PAGE, "# Usage: report_backups")),
    ]
}

/// Replaces the ids of licenses and keys, which are random, and the minutes and seconds of the hours in which jobs
/// run, which depend on the machine's speed.
pub(super) fn mask(output: &str) -> String {
    let job_hours = [super::NIGHT, super::NOON, super::EVENING]
        .map(|hour| [format!(" {hour:02}:"), format!(" {hour:02}:xx:")])
        .concat();

    let mut masked = String::new();
    for piece in output.split_inclusive(|c: char| !c.is_ascii_alphanumeric()) {
        let word = piece.trim_end_matches(|c: char| !c.is_ascii_alphanumeric());
        if word.len() >= 8 && word.chars().all(|c| c.is_ascii_hexdigit()) {
            masked.push_str("<id>");
        } else if job_hours.iter().any(|hour| masked.ends_with(hour)) {
            masked.push_str("xx");
        } else {
            masked.push_str(word);
        }
        masked.push_str(&piece[word.len()..]);
    }
    masked
}
