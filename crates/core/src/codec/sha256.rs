//! SHA-256, with code optimized for each kind of processor.

use std::io::{self, Read};

use aws_lc_rs::digest::{Context, Digest, SHA256, digest};

/// A hash of 32 bytes.
pub type Hash = [u8; 32];

/// SHA-256 over the parts, one after the other.
#[must_use]
pub fn sha256(parts: &[&[u8]]) -> Hash {
    // Copying the parts together costs little compared with hashing, and for a single input the library allocates
    // nothing.
    hash(&match parts {
        [whole] => digest(&SHA256, whole),
        _ => digest(&SHA256, &parts.concat()),
    })
}

fn hash(digest: &Digest) -> Hash {
    digest.as_ref().try_into().expect("a SHA-256 has 32 bytes")
}

/// Computes the SHA-256 of data that arrives in pieces.
pub struct Hasher(Context);

impl Default for Hasher {
    fn default() -> Hasher {
        Hasher(Context::new(&SHA256))
    }
}

impl Hasher {
    /// Adds the next piece.
    pub fn update(&mut self, chunk: &[u8]) {
        self.0.update(chunk);
    }

    /// The hash of all pieces.
    #[must_use]
    pub fn finish(self) -> Hash {
        hash(&self.0.finish())
    }
}

/// Computes the SHA-256 of what is read through it.
pub struct Hashing<R> {
    inner: R,
    hasher: Hasher,
}

impl<R: Read> Hashing<R> {
    pub fn new(inner: R) -> Hashing<R> {
        Hashing { inner, hasher: Hasher::default() }
    }

    /// Reads the rest, and returns the hash of all.
    pub fn finish(mut self) -> io::Result<Hash> {
        io::copy(&mut self, &mut io::sink())?;
        Ok(self.hasher.finish())
    }
}

impl<R: Read> Read for Hashing<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let count = self.inner.read(into)?;
        self.hasher.update(&into[..count]);
        Ok(count)
    }
}
