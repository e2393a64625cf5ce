//! The features that an agent reports for each FlexNet vendor daemon, if several serve the same name.

/// Returns the names in `features` of the form `FEATURE@DAEMON`, if there are several.
pub fn choices<'a>(features: impl Iterator<Item = &'a str>, feature: &str) -> Option<Vec<&'a str>> {
    let prefix = format!("{feature}@");
    let choices: Vec<&str> = features.filter(|name| name.starts_with(&prefix)).collect();
    (choices.len() > 1).then_some(choices)
}
