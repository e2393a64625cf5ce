//! Compressed bodies, for APIs whose clients compress what they send.

use std::io::Read as _;

use bytes::Bytes;
use flate2::read::MultiGzDecoder;
use hyper::header::CONTENT_ENCODING;

use super::error::BadRequest;
use super::request::{Body, Head, in_utf8};

impl Body {
    /// Like [`Body::read`], and unpacks a body that is compressed with gzip. It has at most `limit` bytes, both as it is
    /// sent and unpacked.
    ///
    /// # Errors
    /// When it is longer, does not arrive in time, is cut off, is not what its `Content-Encoding` says, or is compressed
    /// in another way.
    pub async fn read_unpacked(&mut self, head: &Head, limit: usize) -> Result<Bytes, BadRequest> {
        let encoding = head.header(CONTENT_ENCODING).unwrap_or_default();
        if !["gzip", "x-gzip"].iter().any(|gzip| encoding.eq_ignore_ascii_case(gzip)) {
            return self.read(head, limit).await;
        }
        let packed = self.read_as_sent(limit).await?;
        if packed.is_empty() { Ok(packed) } else { unpack(&packed, limit).map(|body| in_utf8(body.into())) }
    }
}

/// Unpacks no more than one byte beyond the limit: a small body may stand for gigabytes.
fn unpack(packed: &[u8], limit: usize) -> Result<Vec<u8>, BadRequest> {
    let mut unpacked = Vec::new();
    let mut bounded = MultiGzDecoder::new(packed).take(limit as u64 + 1);
    bounded
        .read_to_end(&mut unpacked)
        .map_err(|error| BadRequest::BadBody { what: format!("the body is not compressed with gzip: {error}") })?;
    if unpacked.len() > limit { Err(BadRequest::TooLarge { limit_bytes: limit }) } else { Ok(unpacked) }
}

#[cfg(test)]
mod tests {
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
    fn what_unpacks_to_far_more_is_not_unpacked() {
        let bomb = packed((0..16).map(|_| vec![0; 1 << 20]));
        // whoever unpacked it to the end would find that it is cut off
        let half = &bomb[..bomb.len() / 2];
        assert_eq!(unpack(half, 1_000), Err(BadRequest::TooLarge { limit_bytes: 1_000 }));
    }

    #[test]
    fn what_is_cut_off_or_no_gzip_is_refused() {
        let text = packed([b"{}".to_vec()]);
        for wrong in [&text[..text.len() - 1], b"{}", &[&text[..], b"{}"].concat()[..]] {
            assert!(matches!(unpack(wrong, 100), Err(BadRequest::BadBody { .. })), "{wrong:?}");
        }
    }
}
