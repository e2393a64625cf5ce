//! The file format of a report: a tar archive whose first entry is a signed note with the hashes of all other entries.
//!
//! The encoding is canonical, so verification also detects changes to a header or to the padding.
//!
//! The *note* is a text of `name value` lines with a node's signature. It includes the report's position and time.
//! `authority` is the certificate of the cluster's CA in PEM format.

use std::cell::RefCell;
use std::io::{self, BufRead as _, BufReader, ErrorKind, Read, Seek, SeekFrom};

use quartermaster_core::codec::archive::{END, Entry, Reader, padding};
use quartermaster_core::codec::sha256::{Hash, HashingReader, sha256};
use quartermaster_core::domain::time::Moment;
use quartermaster_system::identity::Signer;
use tar::{EntryType, Header};

use super::lines::Lines;
use crate::audit::note::Note;
use crate::audit::{Position, VerifyError, invalid};

const TITLE: &str = "quartermaster true-up report 1";
/// The name of the first entry, and so the first bytes of every report.
pub const SIGNED: &str = "signature.txt";
/// The note's field for a file's hash and name, in the format of `sha256sum`.
const FILE: &str = "sha256";
/// Maximum number of files in an archive. A real report has far fewer.
const MAX_FILES: usize = 100;
/// Maximum size of the note and of one line. A record that closes a day with 10,000 pools is about a megabyte.
const MAX_TEXT_BYTES: u64 = 32 << 20;
/// Size of the read buffer.
const CHUNK_BYTES: usize = 64 << 10;

/// A report that is ready to be sent.
pub struct SignedReport {
    /// The total size in bytes.
    pub bytes: u64,
    /// The archive's contents, in order.
    pub parts: Vec<Part>,
}

/// A part of a report.
pub enum Part {
    /// Bytes that are already in memory.
    Bytes(Vec<u8>),
    /// Lines that are generated while the report is sent.
    Lines(Lines),
}

/// A file for the archive.
pub(super) struct File {
    pub(super) name: &'static str,
    pub(super) bytes: u64,
    pub(super) hash: Hash,
    pub(super) parts: Vec<Part>,
}

impl File {
    pub(super) fn from_text(name: &'static str, text: String) -> File {
        File { name, bytes: text.len() as u64, hash: sha256(&[text.as_bytes()]), parts: vec![Part::Bytes(text.into())] }
    }
}

/// Signs `fields` and the hashes of `files`, and lays out the archive.
pub(super) fn write(
    mut fields: Vec<(&str, String)>,
    files: Vec<File>,
    created: Moment,
    signer: &Signer,
) -> Result<SignedReport, VerifyError> {
    fields.extend(files.iter().map(|file| (FILE, checksum_line(file.name, &file.hash))));
    let note = File::from_text(SIGNED, Note::sign(TITLE, &fields, signer)?.text());

    let mut bytes = END.len() as u64;
    let mut parts = Vec::new();
    for file in [note].into_iter().chain(files) {
        let header = header(file.name, file.bytes, created).map_err(invalid)?;
        let padding = padding(file.bytes);
        bytes += file.bytes + (header.as_bytes().len() + padding.len()) as u64;
        parts.push(Part::Bytes(header.as_bytes().into()));
        parts.extend(file.parts);
        parts.push(Part::Bytes(padding.into()));
    }
    parts.push(Part::Bytes(END.into()));
    Ok(SignedReport { bytes, parts })
}

fn checksum_line(name: &str, hash: &Hash) -> String {
    format!("{}  {name}", hex::encode(hash))
}

fn header(name: &str, bytes: u64, created: Moment) -> io::Result<Header> {
    let mut header = Header::new_ustar();
    header.set_entry_type(EntryType::Regular);
    header.set_mode(0o644);
    header.set_uid(0);
    header.set_gid(0);
    header.set_mtime(created.seconds());
    header.set_size(bytes);
    header.set_path(name)?;
    header.set_cksum();
    Ok(header)
}

/// An archive whose signature has been verified.
pub(super) struct VerifiedArchive<R> {
    pub(super) note: Note,
    pub(super) position: Position,
    pub(super) node: u64,
    pub(super) sha256: Hash,
    source: RefCell<R>,
    files: Vec<Entry>,
}

/// Reads an archive once, and checks each byte against the signature.
pub(super) fn open<R: Read + Seek>(mut source: R, authority: &str) -> Result<VerifiedArchive<R>, VerifyError> {
    source.rewind().map_err(unreadable)?;
    let mut whole = HashingReader::new(BufReader::with_capacity(CHUNK_BYTES, &mut source));
    let mut archive = Reader::new(&mut whole);

    let first = archive.entry().map_err(unreadable)?;
    if first.name != SIGNED {
        return Err(unreadable(ErrorKind::InvalidData.into()));
    }
    let note = Note::parse(TITLE, &String::from_utf8_lossy(&archive.whole(MAX_TEXT_BYTES).map_err(unreadable)?))?;
    let (position, node) = Position::signed_in(&note, authority)?;

    // The note lists the other files in the order of the archive.
    let mut files = vec![first];
    for signed_line in note.all(FILE).take(MAX_FILES) {
        let entry = archive.entry().map_err(unreadable)?;
        let name = &entry.name;
        // If two files had the same name, the first would be verified but the second extracted.
        let has_safe_name =
            !name.contains(['/', '\\']) && !files.iter().any(|other| other.name.eq_ignore_ascii_case(name));
        if !has_safe_name
            || signed_line != checksum_line(name, &HashingReader::new(&mut archive).finish().map_err(unreadable)?)
        {
            return Err(invalid(format!("{} was modified", name.escape_debug())));
        }
        files.push(entry);
    }

    // The tar headers are not signed, but they depend only on signed data, so they are built again and compared.
    for file in &files {
        archive.compare(file, header(&file.name, file.bytes, position.time));
    }
    if !archive.finish().map_err(unreadable)? {
        return Err(invalid("the archive's headers or padding were modified"));
    }

    let sha256 = whole.finish().map_err(unreadable)?;
    Ok(VerifiedArchive { note, position, node, sha256, source: RefCell::new(source), files })
}

fn unreadable(error: io::Error) -> VerifyError {
    match error.kind() {
        ErrorKind::InvalidData | ErrorKind::UnexpectedEof => {
            invalid("the file is not a true-up report, or it is damaged")
        }
        _other => invalid(format!("cannot read the report: {error}")),
    }
}

impl<R: Read + Seek> VerifiedArchive<R> {
    /// Returns the lines of a file without their terminators. Several files can be read at the same time.
    pub(super) fn lines(&self, name: &str) -> Result<impl Iterator<Item = Result<String, VerifyError>>, VerifyError> {
        let file = self.files.iter().find(|file| file.name == name);
        let file = file.ok_or_else(|| invalid(format!("{name} is missing from the report")))?;
        let mut text = BufReader::with_capacity(
            CHUNK_BYTES,
            OffsetReader { source: &self.source, offset: file.start }.take(file.bytes),
        );

        Ok(std::iter::from_fn(move || {
            let mut line = String::new();
            match (&mut text).take(MAX_TEXT_BYTES).read_line(&mut line).map(|_| line.pop()) {
                Ok(None) => None,
                Ok(Some('\n')) => Some(Ok(line)),
                Ok(Some(_)) => Some(Err(invalid(format!("{name} has an unterminated line")))),
                Err(error) => Some(Err(unreadable(error))),
            }
        }))
    }
}

/// Reads from a shared source with an independent offset.
struct OffsetReader<'a, R> {
    source: &'a RefCell<R>,
    offset: u64,
}

impl<R: Read + Seek> Read for OffsetReader<'_, R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let mut source = self.source.borrow_mut();
        source.seek(SeekFrom::Start(self.offset))?;
        source.read(into).inspect(|count| self.offset += *count as u64)
    }
}
