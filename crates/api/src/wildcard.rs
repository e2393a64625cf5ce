//! Matches patterns in which `*` stands for any text, as used by Splunk and Elasticsearch.

/// Returns true if the text matches the pattern. The worst case is proportional to the product of their lengths.
///
/// A star first matches nothing. After a mismatch, the latest star takes one more byte, and matching resumes behind
/// it. Earlier stars never need to grow, because the latest one can absorb the same text. For `a*c` and `abbc`, the
/// star tries nothing, then `b`, and succeeds with `bb`.
pub(super) fn matches(pattern: &str, text: &str) -> bool {
    let pattern = pattern.as_bytes();
    let text = text.as_bytes();
    let mut pattern_pos = 0;
    let mut text_pos = 0;
    // This holds the positions in the pattern and in the text at which the latest star ends.
    let mut star_end = None;

    while text_pos < text.len() {
        if pattern.get(pattern_pos) == Some(&b'*') {
            pattern_pos += 1;
            star_end = Some((pattern_pos, text_pos));
        } else if pattern.get(pattern_pos) == Some(&text[text_pos]) {
            pattern_pos += 1;
            text_pos += 1;
        } else if let Some((in_pattern, in_text)) = star_end {
            pattern_pos = in_pattern;
            text_pos = in_text + 1;
            star_end = Some((pattern_pos, text_pos));
        } else {
            return false;
        }
    }

    // Only stars can match the empty rest of the text.
    pattern[pattern_pos..].iter().all(|byte| *byte == b'*')
}
