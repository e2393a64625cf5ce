//! Writes a backup.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quartermaster_core::codec::archive::{END, padding};
use quartermaster_core::codec::sha256::HashingReader;
use quartermaster_system::identity::Signer;

use super::{FILES, HEAD, Head, Listing, PURPOSE, SIGNATURE, STATE, Signature, header, pretty};

/// Writes the database in `dir` as a backup. `head.bytes` is set here.
///
/// # Errors
/// Fails if a file cannot be read, or `to` cannot be written.
pub fn write(head: &Head, dir: &Path, signer: &Signer, mut to: impl Write) -> io::Result<()> {
    let mut files = Vec::new();
    for file in fs::read_dir(dir)? {
        let file = file?;
        let name =
            file.file_name().into_string().map_err(|_name| io::Error::other("a file name is not valid UTF-8"))?;
        files.push((name, file.metadata()?.len()));
    }
    files.sort();
    let head = Head { bytes: files.iter().map(|(_, bytes)| bytes).sum(), ..head.clone() };

    // Writes one entry of the archive, and returns the hash of its content.
    let mut append = |name: &str, bytes: u64, content: &mut dyn Read| {
        to.write_all(header(name, bytes, head.made)?.as_bytes())?;
        let mut content = HashingReader::new(content.take(bytes));
        if io::copy(&mut content, &mut to)? < bytes {
            return Err(io::Error::new(io::ErrorKind::UnexpectedEof, format!("{name} shrank while it was being read")));
        }
        to.write_all(padding(bytes))?;
        content.finish()
    };

    let text = pretty(&head)?;
    let mut listing = Listing::new();
    let hash = append(HEAD, text.len() as u64, &mut &*text)?;
    listing.add(HEAD, text.len() as u64, &hash);
    for (file, bytes) in files {
        let name = format!("{STATE}{file}");
        let hash = append(&name, bytes, &mut File::open(dir.join(file))?)?;
        listing.add(&name, bytes, &hash);
    }

    // Signing the list of hashes protects every entry before it.
    let signed = listing.finish();
    let signature = signer.sign(&signed).map_err(io::Error::other)?;
    let certificate = signer.certificate().to_owned();
    let signature = pretty(&Signature { signature: STANDARD.encode(signature), certificate })?;
    for (name, mut text) in [(FILES, &signed[PURPOSE.len()..]), (SIGNATURE, &signature)] {
        append(name, text.len() as u64, &mut text)?;
    }

    to.write_all(&END)?;
    to.flush()
}
