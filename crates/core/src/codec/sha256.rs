//! SHA-256 hashing, using the processor's hardware acceleration where available.

use std::io::{self, Read};

use aws_lc_rs::digest::{Context, Digest, SHA256, digest};

/// A 32-byte hash.
pub type Hash = [u8; 32];

/// Returns the SHA-256 hash of the concatenated parts.
#[must_use]
pub fn sha256(parts: &[&[u8]]) -> Hash {
    // Concatenating is cheap compared with hashing, and the library does not allocate for a single input.
    hash(&match parts {
        [whole] => digest(&SHA256, whole),
        _ => digest(&SHA256, &parts.concat()),
    })
}

fn hash(digest: &Digest) -> Hash {
    digest.as_ref().try_into().expect("a SHA-256 has 32 bytes")
}

/// Computes a SHA-256 hash incrementally.
pub struct Hasher(Context);

impl Default for Hasher {
    fn default() -> Hasher {
        Hasher(Context::new(&SHA256))
    }
}

impl Hasher {
    pub fn update(&mut self, chunk: &[u8]) {
        self.0.update(chunk);
    }

    #[must_use]
    pub fn finish(self) -> Hash {
        hash(&self.0.finish())
    }
}

/// A reader that hashes all data that passes through it.
pub struct HashingReader<R> {
    inner: R,
    hasher: Hasher,
}

impl<R: Read> HashingReader<R> {
    pub fn new(inner: R) -> HashingReader<R> {
        HashingReader { inner, hasher: Hasher::default() }
    }

    /// Reads the remaining input and returns the hash of everything that was read.
    pub fn finish(mut self) -> io::Result<Hash> {
        io::copy(&mut self, &mut io::sink())?;
        Ok(self.hasher.finish())
    }
}

impl<R: Read> Read for HashingReader<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let count = self.inner.read(into)?;
        self.hasher.update(&into[..count]);
        Ok(count)
    }
}
