//! Parses comma-separated names in an argument: `a,b` is two names, and `a\,b` is one name that contains a comma.

/// The names in one argument. A repeatable option has one such value per occurrence.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Names(Vec<String>);

/// Splits an argument at unescaped commas.
pub(super) fn names(text: &str) -> Result<Names, String> {
    let mut names = Vec::new();
    let mut name = String::new();
    let mut letters = text.chars().peekable();
    while let Some(letter) = letters.next() {
        match letter {
            '\\' if letters.next_if_eq(&',').is_some() => name.push(','),
            ',' => names.push(std::mem::take(&mut name)),
            _ => name.push(letter),
        }
    }
    names.push(name);

    // A single name is not trimmed, because older versions allowed names with surrounding spaces.
    if names.len() > 1 {
        names.iter_mut().for_each(|name| *name = name.trim().to_owned());
    }
    names.retain(|name| !name.trim().is_empty());
    if names.is_empty() { Err("expected at least one name".to_owned()) } else { Ok(Names(names)) }
}

/// Returns the names in all arguments.
pub(super) fn all(arguments: Vec<Names>) -> Vec<String> {
    arguments.into_iter().flat_map(|Names(names)| names).collect()
}

/// Escapes the commas in a name.
pub(super) fn in_list(name: &str) -> String {
    name.replace(',', "\\,")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_split_at_unescaped_commas() {
        for (text, expected) in [
            ("a", &["a"][..]),
            ("a,b", &["a", "b"]),
            ("a, b,", &["a", "b"]),
            (" a ", &[" a "]),
            ("M\u{fc}ller\\, Ann", &["M\u{fc}ller, Ann"]),
            ("a\\,b,c", &["a,b", "c"]),
            ("a\\b", &["a\\b"]),
        ] {
            assert_eq!(
                names(text).map(|names| all(vec![names])),
                Ok(expected.iter().map(|name| (*name).into()).collect())
            );
        }
        assert!(names("").is_err() && names(" , ").is_err());
    }
}
