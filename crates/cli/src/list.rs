//! Lists of names in one argument: `a,b` are two, and `a\,b` is one with a comma.

/// The names of one argument. An option that may be given several times has several of them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Names(Vec<String>);

/// Splits an argument at its commas, except those behind a backslash.
pub(super) fn names(text: &str) -> Result<Names, String> {
    let (mut names, mut name) = (Vec::new(), String::new());
    let mut letters = text.chars().peekable();
    while let Some(letter) = letters.next() {
        match letter {
            '\\' if letters.next_if_eq(&',').is_some() => name.push(','),
            ',' => names.push(std::mem::take(&mut name)),
            _ => name.push(letter),
        }
    }
    names.push(name);
    // blanks belong to a single name: an old one may have them
    if names.len() > 1 {
        names.iter_mut().for_each(|name| *name = name.trim().to_owned());
    }
    names.retain(|name| !name.trim().is_empty());
    if names.is_empty() { Err("a name is missing".to_owned()) } else { Ok(Names(names)) }
}

/// The names of all arguments.
pub(super) fn all(arguments: Vec<Names>) -> Vec<String> {
    arguments.into_iter().flat_map(|Names(names)| names).collect()
}

/// A name as a list has it.
pub(super) fn in_list(name: &str) -> String {
    name.replace(',', "\\,")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_comma_separates_unless_a_backslash_is_before_it() {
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
