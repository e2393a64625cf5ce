//! Finds the times in a message, so that they can be shown in the local time zone.

use quartermaster_types::api::Timestamp;

/// Replaces only whole words in the API's exact format, so that file names and quoted input stay unchanged.
pub fn replace_times(text: &str, format: impl Fn(Timestamp) -> String) -> String {
    let replace = |word: &str| {
        let bare = word.trim_start_matches('(').trim_end_matches([' ', '\n', '.', ',', ':', ';', ')', '?']);
        match bare.parse::<Timestamp>() {
            Ok(time) if time.to_string() == bare => word.replace(bare, &format(time)),
            _ => word.to_owned(),
        }
    };
    text.split_inclusive([' ', '\n']).map(replace).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_names_and_typed_times_are_not_reformatted() {
        let replace = |text: &str| replace_times(text, |_| "TIME".to_owned());
        assert_eq!(replace("at 2026-11-30T09:07:06.577Z: x (2026-11-30T09:07:06.000Z)."), "at TIME: x (TIME).");
        for text in ["2026-11-30T09:07:06.577Z.tar", "a/2026-11-30T09:07:06.577Z", "2026-11-30T09:07:06Z"] {
            assert_eq!(replace(text), text);
        }
    }
}
