//! Reads doc comments and constants from formatted source code, so that they need not be public to be documented.

use quartermaster_types::duration::DAY_MS;

const FROM_SECONDS: &str = "Duration::from_secs(";
const FROM_HOURS: &str = "Duration::from_hours(";

/// Returns the text of a file below `crates/`.
pub(super) fn read(file: &str) -> String {
    super::read(&format!("crates/{file}"))
}

/// Returns the name and doc comment of each field or variant of an item such as `struct Settings`. A field that serde
/// renames has its new name, and one that it skips is left out.
pub(super) fn members(code: &str, item: &str) -> Vec<(String, String)> {
    let (_, body) = code.split_once(&format!(" {item} {{\n")).unwrap_or_else(|| panic!("`{item}` not found"));
    let mut members = Vec::new();
    let mut comment = Vec::new();
    let mut renamed = None;
    let mut is_in_attribute = false;
    let mut is_skipped = false;
    for line in body.lines().map(str::trim).take_while(|line| *line != "}") {
        if let Some(text) = line.strip_prefix("///") {
            comment.push(text.trim());
        } else if is_in_attribute || line.starts_with("#[") {
            is_in_attribute = !line.ends_with(']');
            is_skipped |= line == "#[serde(skip)]";
            if let Some((_, rest)) = line.split_once("rename = \"") {
                renamed = rest.split('"').next();
            }
        } else if line.starts_with(char::is_alphabetic) {
            let declared = line.split([':', ',']).next().and_then(|start| start.rsplit(' ').next());
            let name = renamed.take().or(declared).expect("a member has a name");
            if !std::mem::take(&mut is_skipped) {
                members.push((name.to_owned(), comment.join(" ")));
            }
            comment.clear();
        }
    }
    members
}

/// Returns the doc comment of a field or variant.
pub(super) fn comment(file: &str, item: &str, member: &str) -> String {
    let found = members(&read(file), item).into_iter().find(|(name, _)| name == member);
    found.unwrap_or_else(|| panic!("`{item}` has no `{member}`")).1
}

/// Evaluates an expression of numbers, `DAY_MS`, names that `code` defines, `*`, `/` and `<<`. A duration is
/// evaluated in seconds. Panics on anything else.
pub(super) fn evaluate(code: &str, expression: &str) -> u64 {
    let expression = expression.trim().trim_end_matches(" as usize");
    if let Some(seconds) = expression.strip_circumfix(FROM_SECONDS, ')') {
        return evaluate(code, seconds);
    }
    if let Some(hours) = expression.strip_circumfix(FROM_HOURS, ')') {
        return evaluate(code, hours) * 3_600;
    }
    if expression == "DAY_MS" {
        return DAY_MS;
    }
    if expression == "u32::MAX" {
        return u32::MAX.into();
    }
    if let Some((left, right)) = expression.rsplit_once("<<") {
        return evaluate(code, left) << evaluate(code, right);
    }
    if let Some(at) = expression.rfind(['*', '/']) {
        let left = evaluate(code, &expression[..at]);
        let right = evaluate(code, &expression[at + 1..]);
        return if expression[at..].starts_with('*') { left * right } else { left / right };
    }
    if let Ok(number) = expression.replace('_', "").parse::<u64>() {
        return number;
    }
    evaluate(code, definition(code, expression).unwrap_or_else(|| panic!("cannot evaluate `{expression}`")))
}

/// Returns the expression of a constant, or the first numeric expression with which a field is initialized.
fn definition<'a>(code: &'a str, name: &str) -> Option<&'a str> {
    if let Some((_, rest)) = code.split_once(&format!("const {name}: ")) {
        return rest.split(['=', ';']).nth(1);
    }
    let mut values = code.lines().filter_map(|line| line.trim().strip_prefix(name)?.strip_prefix(": "));
    values.find(|value| value.starts_with(char::is_numeric) || value.starts_with(FROM_SECONDS))?.strip_suffix(',')
}

#[test]
fn expressions_have_the_precedence_of_rust() {
    let code = "const A: u64 = 1_000;\nconst B: u64 = A / 3 * 2;\nsize: usize,\nsize: 3 << 2 * 5,";
    assert_eq!(["A", "B", "size"].map(|name| evaluate(code, name)), [1_000, 666, 3_072]);
}

#[test]
fn casts_and_durations_are_evaluated() {
    let code = "const A: usize = u32::MAX as usize;\nwait: Duration,\nwait: Duration::from_secs(2 * 90),";
    assert_eq!(["A", "wait / 60"].map(|expression| evaluate(code, expression)), [4_294_967_295, 3]);
    assert_eq!(evaluate(code, "Duration::from_hours(2)"), 7_200);
}

#[test]
fn a_member_has_its_own_comment_and_its_serialized_name() {
    let code =
        "pub struct S {\n/// One\n/// two\n#[serde(default,\nrename = \"match\")]\npub a: u8,\nb: u8,\n}\nc: u8,";
    let expected = [("match".to_owned(), "One two".to_owned()), ("b".to_owned(), String::new())];
    assert_eq!(members(code, "struct S"), expected);
}
