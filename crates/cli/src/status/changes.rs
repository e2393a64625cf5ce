//! `status --check --changes FILE`: remembers a check's result, so that cron only mails a change.
//!
//! The file has the parts of the result that identify its items. Texts are left out, because their numbers change from
//! run to run.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::Path;

use serde_json::{Value, json};

/// How the file begins for each state.
const BEGINNINGS: [&str; 4] = [r#"["OK","#, r#"["WARNING","#, r#"["CRITICAL","#, r#"["UNKNOWN","#];
/// How much more of a file is read than the current result has, so that blank lines cannot hide other content.
const MAX_EXTRA_BYTES: u64 = 1 << 20;

/// The result of this run, and the file that has that of the previous one.
pub(super) struct Changes<'a> {
    file: &'a Path,
    current: String,
}

impl<'a> Changes<'a> {
    /// `result` is the check's output in JSON.
    pub(super) fn new(file: &'a Path, result: &Value) -> Changes<'a> {
        let identity = |item: &Value| json!([item["severity"], item["kind"], item["name"], item["day"]]);
        let mut items: Vec<Value> = result["attention"].as_array().into_iter().flatten().map(identity).collect();
        items.sort_by_cached_key(Value::to_string);

        let current = json!([result["state"], result["counts"]["urgent"], result["unknown_kinds"], items]);
        Changes { file, current: format!("{current}\n") }
    }

    /// Returns true if the file has the same result.
    pub(super) fn is_saved(&self) -> bool {
        self.previous().is_ok_and(|previous| previous == self.current.as_bytes())
    }

    /// Writes the result, unless that would destroy a file that was named by mistake. An interrupted write only causes
    /// one more mail.
    pub(super) fn save(&self) -> io::Result<()> {
        let previous = self.previous()?;
        if !previous.trim_ascii().is_empty()
            && !BEGINNINGS.iter().any(|beginning| previous.starts_with(beginning.as_bytes()))
        {
            return Err(io::Error::other("it has other content"));
        }
        fs::write(self.file, &self.current)
    }

    /// Reads enough of the file to compare it. A missing file is empty.
    fn previous(&self) -> io::Result<Vec<u8>> {
        let mut content = Vec::new();
        match fs::metadata(self.file) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
            // Opening a pipe would block.
            Ok(metadata) if !metadata.is_file() => return Err(io::Error::other("it is not a regular file")),
            Ok(_) => drop(
                File::open(self.file)?.take(self.current.len() as u64 + MAX_EXTRA_BYTES).read_to_end(&mut content)?,
            ),
        }
        Ok(content)
    }
}
