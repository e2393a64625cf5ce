//! A report as a file: a tar archive whose first entry is a signed note with the hashes of the others.
//!
//! There is only one way to write the same entries, so a change is also found in a header or in the padding.

use std::io;

use tar::{Archive, Builder, EntryType, Header};

use crate::audit::note::Note;
use crate::audit::{Invalid, Position, Sign, invalid};
use crate::domain::name::{hex, sha256};
use crate::domain::time::Moment;

const TITLE: &str = "quartermaster true-up report 1";
const SIGNED: &str = "signature.txt";
/// The field of the note with a file's hash and name, as `sha256sum` writes them.
const FILE: &str = "sha256";

/// An archive that is as it was signed.
pub(super) struct Opened<'a> {
    pub(super) note: Note,
    pub(super) position: Position,
    pub(super) node: u64,
    files: Vec<(String, &'a str)>,
}

impl Opened<'_> {
    pub(super) fn file(&self, name: &str) -> Result<&str, Invalid> {
        let found = self.files.iter().find(|(file, _)| file == name);
        found.map(|(_, text)| *text).ok_or_else(|| invalid(format!("it has no {name}")))
    }
}

pub(super) fn write(
    mut fields: Vec<(&str, String)>,
    files: &[(&str, String)],
    made: Moment,
    sign: &Sign,
) -> Result<Vec<u8>, Invalid> {
    fields.extend(files.iter().map(|(name, text)| (FILE, listed(name, text))));
    let note = Note::sign(TITLE, &fields, sign)?.text();
    let files = files.iter().map(|(name, text)| (*name, text.as_str()));
    pack([(SIGNED, note.as_str())].into_iter().chain(files), made).map_err(invalid)
}

pub(super) fn open<'a>(bytes: &'a [u8], authority: &str) -> Result<Opened<'a>, Invalid> {
    let files = unpack(bytes).unwrap_or_default();
    let Some(((_, note), others)) = files.split_first().filter(|((name, _), _)| name == SIGNED) else {
        return Err(invalid("it is no true-up report, or it is damaged"));
    };
    let note = Note::parse(TITLE, note)?;
    let (position, node) = Position::signed_in(&note, authority)?;
    if note.all(FILE).count() != others.len() {
        return Err(invalid("a file was added to it, or taken out"));
    }
    for (nth, (signed, (name, text))) in note.all(FILE).zip(others).enumerate() {
        // Of two files with one name, the first would be verified and the second unpacked.
        let is_plain =
            !name.contains(['/', '\\']) && !files[..=nth].iter().any(|(other, _)| other.eq_ignore_ascii_case(name));
        if !is_plain || signed != listed(name, text) {
            return Err(invalid(format!("{} was changed", name.escape_debug())));
        }
    }
    if !pack(files.iter().map(|(name, text)| (name.as_str(), *text)), position.time).is_ok_and(|packed| packed == bytes)
    {
        return Err(invalid("the archive around its files was changed"));
    }
    Ok(Opened { note, position, node, files })
}

fn listed(name: &str, text: &str) -> String {
    format!("{}  {name}", hex(&sha256(&[text.as_bytes()])))
}

fn pack<'a>(files: impl Iterator<Item = (&'a str, &'a str)>, made: Moment) -> io::Result<Vec<u8>> {
    let mut archive = Builder::new(Vec::new());
    for (name, text) in files {
        let mut header = Header::new_ustar();
        header.set_entry_type(EntryType::Regular);
        header.set_mode(0o644);
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(made.seconds());
        header.set_size(text.len() as u64);
        archive.append_data(&mut header, name, text.as_bytes())?;
    }
    archive.into_inner()
}

fn unpack(bytes: &[u8]) -> Option<Vec<(String, &str)>> {
    /// Most entries that are read; a report has 14.
    const ENTRIES: usize = 100;
    let mut archive = Archive::new(io::Cursor::new(bytes));
    let entries = archive.entries_with_seek().ok()?.raw(true).take(ENTRIES).map(|entry| {
        let entry = entry.ok()?;
        let (start, size) = (usize::try_from(entry.raw_file_position()).ok()?, usize::try_from(entry.size()).ok()?);
        let text = std::str::from_utf8(bytes.get(start..)?.get(..size)?).ok()?;
        Some((String::from_utf8(entry.path_bytes().into_owned()).ok()?, text))
    });
    entries.collect()
}
