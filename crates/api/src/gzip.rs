//! Reads gzip-compressed request bodies, which some vendors' clients send.

use std::io::Read as _;

use bytes::Bytes;
use flate2::read::MultiGzDecoder;
use hyper::header::CONTENT_ENCODING;

use super::body::{Body, in_utf8};
use super::error::{ApiError, BadRequest};
use super::request::Head;

impl Body {
    /// Like [`Body::read`], but also accepts gzip. `limit` applies to both the compressed and the decompressed size.
    ///
    /// # Errors
    /// Fails if the body is too large, too slow, incomplete, not valid gzip, or in an unsupported encoding.
    pub async fn read_unpacked(&mut self, head: &Head, limit: usize) -> Result<Bytes, ApiError> {
        let encoding = head.header(CONTENT_ENCODING).unwrap_or_default();
        if !["gzip", "x-gzip"].iter().any(|gzip| encoding.eq_ignore_ascii_case(gzip)) {
            return self.read(head, limit).await;
        }
        let packed = self.read_as_sent(head, limit).await?;
        if packed.is_empty() { Ok(packed) } else { Ok(in_utf8(unpack(&packed, limit)?.into())) }
    }
}

/// Decompresses at most one byte more than `limit`, because a small body can expand to gigabytes.
fn unpack(packed: &[u8], limit: usize) -> Result<Vec<u8>, BadRequest> {
    let mut unpacked = Vec::new();
    let mut bounded = MultiGzDecoder::new(packed).take(limit as u64 + 1);
    bounded
        .read_to_end(&mut unpacked)
        .map_err(|error| BadRequest::BadBody { what: format!("the request body is not valid gzip: {error}") })?;
    if unpacked.len() > limit { Err(BadRequest::TooLarge { limit_bytes: limit }) } else { Ok(unpacked) }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::io::Write as _;

    use flate2::Compression;
    use flate2::write::GzEncoder;

    use super::*;

    fn packed(chunks: impl IntoIterator<Item = Vec<u8>>) -> Vec<u8> {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
        chunks.into_iter().for_each(|chunk| encoder.write_all(&chunk).expect("memory takes it"));
        encoder.finish().expect("memory takes it")
    }

    #[test]
    fn the_limit_is_on_the_unpacked_size() {
        let text = packed([vec![b'a'; 100]]);
        assert_eq!(unpack(&text, 100), Ok(vec![b'a'; 100]));
        assert_eq!(unpack(&text, 99), Err(BadRequest::TooLarge { limit_bytes: 99 }));
        assert_eq!(unpack(&[text.clone(), text].concat(), 200), Ok(vec![b'a'; 200]), "two parts are one text");
    }

    #[test]
    fn decompression_stops_at_the_limit() {
        let bomb = packed((0..16).map(|_| vec![0; 1 << 20]));
        // Decompressing to the end would fail with a different error, because the input is truncated.
        let half = &bomb[..bomb.len() / 2];
        assert_eq!(unpack(half, 1_000), Err(BadRequest::TooLarge { limit_bytes: 1_000 }));
    }

    #[test]
    fn truncated_or_invalid_gzip_is_rejected() {
        let text = packed([b"{}".to_vec()]);
        for wrong in [&text[..text.len() - 1], b"{}", &[&text[..], b"{}"].concat()[..]] {
            assert_matches!(unpack(wrong, 100), Err(BadRequest::BadBody { .. }), "{wrong:?}");
        }
    }
}
