//! Reads TOML files that may be large. The parser's memory use depends on the number of values and tables rather than
//! on the size of the file, so values and tables are counted before parsing.

use std::path::Path;

use quartermaster_types::text::{is_blank_toml, lookalike, parse_error};
use toml_parser::Source;
use toml_parser::lexer::TokenKind;

use super::{Failure, files, warnings};

/// The maximum number of keys, values, punctuation marks and runs of whitespace. Pools with a million slaves need
/// four million.
const MAX_TOKENS: usize = 4_500_000;
/// The maximum number of tables and lists. The parser needs about a kilobyte for a table.
const MAX_TABLES: usize = 200_000;

/// Reads a file, or standard input for `-`, and checks it against the limits.
pub(super) fn read(path: &Path) -> Result<String, Failure> {
    let text = files::read_text(path, files::MAX_INPUT_BYTES)?;
    check(&text).map_err(|reason| Failure::usage(format!("{}: {reason}", path.display())))?;
    Ok(text)
}

/// Like [`read`], and warns if the file defines nothing, as when an export has failed.
pub(super) fn read_config(path: &Path) -> Result<String, Failure> {
    let text = read(path)?;
    if is_blank_toml(&text) {
        warnings::warn(&format!("{} is empty", path.display()));
    }
    Ok(text)
}

fn check(text: &str) -> Result<(), String> {
    let mut tables = 0;
    for (index, token) in Source::new(text).lex().filter(|token| token.kind() != TokenKind::Eof).enumerate() {
        // `lookalike` finds characters that only look like TOML syntax, such as curly quotes. Outside of strings and
        // comments they are always an error, but the parser's own message would not name them.
        let span = token.span();
        if token.kind() == TokenKind::Atom && text.get(span.start()..span.end()).and_then(lookalike).is_some() {
            return Err(parse_error(text, Some(span.start()), "invalid TOML"));
        }
        // A dot in a key also opens a table.
        let opens = matches!(token.kind(), TokenKind::LeftSquareBracket | TokenKind::LeftCurlyBracket | TokenKind::Dot);
        tables += usize::from(opens);
        if tables > MAX_TABLES {
            return Err(format!("more than {MAX_TABLES} tables and lists"));
        }
        if index >= MAX_TOKENS {
            return Err(format!("more than {MAX_TOKENS} keys, values and separators"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tables_and_tokens_are_counted_but_not_what_is_in_strings() {
        for (chunk, limit) in [("{", MAX_TABLES), ("a.", MAX_TABLES), (",", MAX_TOKENS)] {
            assert_eq!(check(&chunk.repeat(limit)), Ok(()));
            assert!(check(&chunk.repeat(limit + 1)).unwrap_err().contains(&limit.to_string()));
        }
        assert_eq!(check(&format!("a = '{}'", ".".repeat(MAX_TABLES + 1))), Ok(()));
    }
}
