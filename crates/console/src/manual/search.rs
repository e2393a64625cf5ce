//! Finds the sections that contain the significant words of a query, those with the most words first. There are no
//! operators.

use std::cmp::Reverse;

use super::address;
use super::markdown::Article;

// Anyone can search, so these limit the work for one request.
const MAX_QUERY_CHARS: usize = 200;
const MAX_WORDS: usize = 20;
const MAX_RESULTS: usize = 30;

/// The length that is added to each section's when densities are compared, so that a single sentence does not always win.
const DENSITY_PADDING_BYTES: usize = 500;

const MAX_EXCERPT_WORDS: usize = 36;
const MAX_WORDS_BEFORE_MATCH: usize = 10;

/// The words of a question that its answer need not contain.
const FILLER_WORDS: &[&str] = &[
    "a", "an", "are", "at", "can", "do", "does", "for", "from", "how", "i", "in", "is", "my", "of", "on", "the",
    "this", "to", "what", "when", "where", "which", "why", "with",
];
/// Among equally complete matches, those from this page come last, because its long sections match most queries.
const CHANGELOG: &str = "CHANGELOG.md";

/// A link to a section, with a sample of its text.
pub(super) struct Hit {
    pub(super) address: String,
    pub(super) title: String,
    pub(super) excerpt: String,
}

pub(super) struct Results {
    /// A sentence that says how many sections match.
    pub(super) summary: String,
    pub(super) hits: Vec<Hit>,
}

/// The quality of a match. Ranks are compared field by field, and the greater one is better.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    /// A reader often adds a word that the right section lacks, so that must not exclude it.
    words_found: usize,
    is_outside_changelog: bool,
    heading_is_phrase: bool,
    words_in_heading: usize,
    text_has_phrase: bool,
    words_in_title: usize,
    /// A long section has many words by chance, so the one in which they are most frequent is the better match.
    density: usize,
}

/// Returns the best matches among the listed pages, or the reason why the query is invalid.
pub(super) fn search(articles: &[Article], query: &str) -> Result<Results, String> {
    if query.chars().count() > MAX_QUERY_CHARS || query.split_whitespace().count() > MAX_WORDS {
        return Err(format!("A search can have at most {MAX_WORDS} words and {MAX_QUERY_CHARS} characters."));
    }

    let query = query.to_ascii_lowercase();
    let typed: Vec<&str> = query.split_whitespace().map(without_punctuation).filter(|word| !word.is_empty()).collect();
    let words = significant_words(&typed);
    if words.is_empty() {
        return Ok(Results { summary: "Enter the words to search for.".to_owned(), hits: Vec::new() });
    }

    let phrase = typed.join(" ");
    let mut matches = Vec::new();
    for article in articles.iter().filter(|article| article.part.is_some()) {
        let title = article.title.to_ascii_lowercase();
        for section in &article.sections {
            let heading = section.heading.to_ascii_lowercase();
            let text = section.text.to_ascii_lowercase();
            let places = [&heading, &title, &text];
            if !words.iter().any(|word| places.iter().any(|place| place.contains(word))) {
                continue;
            }

            let words_in = |place: &str| words.iter().filter(|word| count(place, word) > 0).count();
            let occurrences: usize = words.iter().map(|word| count(&text, word)).sum();
            let rank = Rank {
                words_found: words.iter().filter(|word| places.iter().any(|place| count(place, word) > 0)).count(),
                is_outside_changelog: article.path != CHANGELOG,
                heading_is_phrase: heading == phrase,
                words_in_heading: words_in(&heading),
                text_has_phrase: text.contains(&phrase),
                words_in_title: words_in(&title),
                density: occurrences * 1_000_000 / (text.len() + DENSITY_PADDING_BYTES),
            };
            matches.push((rank, article, section));
        }
    }
    // The sort is stable, so equal matches stay in reading order.
    matches.sort_by_key(|(rank, _, _)| Reverse(*rank));

    let hits = matches.iter().take(MAX_RESULTS).map(|(_, article, section)| Hit {
        address: format!("{}#{}", address(article.path), section.anchor),
        title: article.breadcrumbs(&section.anchor),
        excerpt: excerpt(&section.text, &words),
    });
    let complete = matches.iter().take_while(|(rank, _, _)| rank.words_found == words.len()).count();
    Ok(Results { summary: summary(matches.len(), complete), hits: hits.collect() })
}

/// Counts the words of a text that begin with `word`. A section that only has "reports" is therefore listed for "ports", but
/// after all that have that word.
fn count(text: &str, word: &str) -> usize {
    let begins_word =
        |at: usize| !text[..at].ends_with(char::is_alphanumeric) || !word.starts_with(char::is_alphanumeric);
    text.match_indices(word).filter(|(at, _)| begins_word(*at)).count()
}

/// Removes quotes and the marks of a sentence. Those that begin an option or a path, as in `--wait` and `.netrc`, stay.
fn without_punctuation(word: &str) -> &str {
    let is_mark = |letter: char| "\"'`“”‘’„«»(),;:!?".contains(letter);
    word.trim_start_matches(is_mark).trim_end_matches(|letter| is_mark(letter) || letter == '.')
}

fn significant_words<'a>(typed: &[&'a str]) -> Vec<&'a str> {
    let (fillers, others): (Vec<&str>, Vec<&str>) = typed.iter().partition(|word| FILLER_WORDS.contains(word));
    if others.is_empty() { fillers } else { others }
}

/// Describes the number of sections that match, of which `complete` have all the words.
fn summary(count: usize, complete: usize) -> String {
    let found = match (count, complete) {
        (0, _) => return "No section contains any of these words.".to_owned(),
        (_, 0) => "No section contains all of these words.".to_owned(),
        (_, 1) => "1 section contains all of these words.".to_owned(),
        _ => format!("{complete} sections contain all of these words."),
    };
    if complete > MAX_RESULTS {
        format!("{found} These are the best {MAX_RESULTS}.")
    } else if count > complete {
        format!("{found} Those with only some of them follow.")
    } else {
        found
    }
}

/// Returns the text around the longest word of the query that it has, which is usually the most specific one.
fn excerpt(text: &str, query: &[&str]) -> String {
    let lowercase = text.to_ascii_lowercase();
    let present = query.iter().copied().filter(|word| lowercase.contains(word));
    let longest = present.max_by_key(|word| word.len()).unwrap_or_default();
    let words: Vec<&str> = text.split(' ').collect();
    let found = words.iter().position(|word| word.to_ascii_lowercase().contains(longest)).unwrap_or(0);

    let start = found.saturating_sub(MAX_WORDS_BEFORE_MATCH);
    let end = words.len().min(start + MAX_EXCERPT_WORDS);
    let before = if start > 0 { "… " } else { "" };
    let after = if end < words.len() { " …" } else { "" };
    format!("{before}{}{after}", words[start..end].join(" "))
}
