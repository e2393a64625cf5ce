//! Matches patterns in which `*` stands for any text, as used by Splunk and Elasticsearch.

/// Returns true if the text matches the pattern. The worst case is proportional to the product of their lengths.
pub(super) fn matches(pattern: &str, text: &str) -> bool {
    let (pattern, name) = (pattern.as_bytes(), text.as_bytes());
    let (mut at, mut seen, mut back) = (0, 0, None);
    while seen < name.len() {
        if pattern.get(at) == Some(&b'*') {
            back = Some((at + 1, seen));
            at += 1;
        } else if pattern.get(at) == Some(&name[seen]) {
            (at, seen) = (at + 1, seen + 1);
        } else if let Some((after, from)) = back {
            back = Some((after, from + 1));
            (at, seen) = (after, from + 1);
        } else {
            return false;
        }
    }
    pattern[at..].iter().all(|letter| *letter == b'*')
}
