//! Formats and writes the gate's file, in which a log pipeline looks up whether a team may still send data. Each team
//! has a state (`open`, `near` its quota or `closed`), and the Unix time until which that applies.

use std::fs::{self, OpenOptions, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use quartermaster_types::text::read_bytes;
use serde_json::json;

use super::record::{Entries, Entry};
use crate::config::gate::GateFormat;

/// The pipeline runs as another user, so the file is world-readable regardless of the umask.
const MODE: u32 = 0o644;

pub(super) fn render(entries: &Entries, format: GateFormat) -> String {
    match format {
        GateFormat::Csv => format!("name,state,until\n{}", csv_rows(entries)),
        GateFormat::Rsyslog => {
            let row = |(name, Entry { state, until }): (&String, &Entry)| {
                format!("\n  {}", json!({ "index": name, "value": format!("{state} {until}") }))
            };
            let rows = entries.iter().map(row).collect::<Vec<_>>().join(",");
            format!("{{\"version\": 1, \"nomatch\": \"open 0\", \"type\": \"string\", \"table\": [{rows}\n]}}\n")
        }
    }
}

pub(super) fn csv_rows(entries: &Entries) -> String {
    let row = |(name, Entry { state, until }): (&String, &Entry)| {
        if name.contains([',', '"']) {
            format!("\"{}\",{state},{until}\n", name.replace('"', "\"\""))
        } else {
            format!("{name},{state},{until}\n")
        }
    };
    entries.iter().map(row).collect()
}

/// Replaces the file atomically, unless it already has this content.
pub(super) fn write(path: &Path, text: &str) -> io::Result<()> {
    if path.is_file() && read_bytes(path, text.len()).is_ok_and(|bytes| bytes == text.as_bytes()) {
        return Ok(());
    }

    let fresh = path.with_file_name(format!(".{}.new", path.file_name().unwrap_or_default().display()));
    // A leftover file is removed rather than opened, so that a symbolic link in its place is not followed.
    drop(fs::remove_file(&fresh));
    let mut file = OpenOptions::new().write(true).create_new(true).open(&fresh)?;
    file.set_permissions(Permissions::from_mode(MODE))?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    fs::rename(&fresh, path)
}
