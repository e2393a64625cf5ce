//! Bans the dense idioms that `docs/contributing/style.md` advises against.

use super::source::code;
use super::{File, Violation, expect_none, line_of, rust_files, snippet};

/// Modules in which the idioms are banned, including their tests.
const PLAIN_MODULES: [&str; 4] =
    ["crates/agent/src/files", "crates/agent/src/scan", "crates/core/src/domain", "crates/replica/src"];

fn dense_idioms(file: &File) -> Vec<Violation> {
    if !PLAIN_MODULES.iter().any(|path| file.is_in(path)) {
        return Vec::new();
    }

    let code = mask_literals(&file.text);
    let mut violations = Vec::new();
    for (at, _) in code.match_indices('(') {
        if let Some(advice) = advice(&code[..at], &code[at..]) {
            violations.push(file.violation(line_of(&code, at), advice));
        }
    }
    violations
}

/// Returns `text` without comments, and with zeros in place of strings and characters, which must still count as items.
fn mask_literals(text: &str) -> String {
    let mut masked = code(text, false).into_bytes();
    for (byte, original) in masked.iter_mut().zip(code(text, true).bytes()) {
        if *byte != original {
            *byte = b'0';
        }
    }
    String::from_utf8(masked).expect("only spaces are replaced")
}

/// Returns what to write instead, if the parenthesis at the start of `code` belongs to a banned idiom.
fn advice(before: &str, code: &str) -> Option<&'static str> {
    let before = before.trim_end();
    let (items, after) = split_list(code)?;
    let first = items.first()?;

    if before.ends_with(".filter") && ignores_argument(first) {
        return Some("`.filter(|_| …)` hides a condition: use `if` or an early return");
    }
    if before.ends_with(".extend") && is_array_of_one(first) {
        return Some("`.extend([item])` adds a single item: use `insert` or `push`");
    }
    if before.ends_with(".extend") && is_conditional(first) {
        return Some("`.extend(condition.then(…))` hides a condition: use `if`");
    }

    let is_pattern = before.ends_with("let") || before.ends_with("=>") || before.ends_with([';', '{', '}', '|']);
    if is_pattern && assigns_tuple(after) {
        return Some("`(a, b) = (x, y)` joins separate steps: use one statement for each name");
    }
    None
}

fn ignores_argument(closure: &str) -> bool {
    let closure = closure.trim_start_matches("move ");
    closure.starts_with("|_|") || closure.starts_with("|_:")
}

fn is_array_of_one(expression: &str) -> bool {
    let Some((items, after)) = split_list(expression) else { return false };
    let [item] = items[..] else { return false };
    let is_repeated = find_unnested(item, &[";"]).is_some();
    expression.starts_with('[') && after.is_empty() && !is_repeated
}

fn is_conditional(expression: &str) -> bool {
    find_unnested(expression, &[".then(", ".then_some("]).is_some()
}

/// Returns true if the code after a pattern assigns a tuple expression, with or without a type annotation.
fn assigns_tuple(mut code: &str) -> bool {
    if let Some((_, after_type)) = code.strip_prefix(':').and_then(split_list) {
        code = after_type;
    }
    let Some((values, after)) = code.strip_prefix('=').and_then(split_list) else { return false };

    // Like `match`, `if let` and `let … else` may test several values at once.
    values.len() > 1 && after.starts_with([';', ',', '}', ')'])
}

/// If `code` starts with a list in parentheses or square brackets, returns its items and the code that follows it.
fn split_list(code: &str) -> Option<(Vec<&str>, &str)> {
    let mut rest = code.trim_start().strip_prefix(['(', '['])?;
    let mut items = Vec::new();
    loop {
        let end = find_unnested(rest, &[",", ")", "]"])?;
        let item = rest[..end].trim();
        if !item.is_empty() {
            items.push(item);
        }

        let is_last = !rest[end..].starts_with(',');
        rest = &rest[end + 1..];
        if is_last {
            return Some((items, rest.trim_start()));
        }
    }
}

/// Returns the first offset at which one of `needles` occurs outside of any brackets.
fn find_unnested(code: &str, needles: &[&str]) -> Option<usize> {
    let mut depth = 0;
    for (at, character) in code.char_indices() {
        if depth == 0 && needles.iter().any(|needle| code[at..].starts_with(needle)) {
            return Some(at);
        }
        match character {
            '(' | '[' | '{' => depth += 1,
            ')' | ']' | '}' => depth -= 1,
            _ => {}
        }
    }
    None
}

/// Returns the lines with violations in a function whose body starts on line 2.
fn reported_lines(path: &str, body: &str) -> Vec<usize> {
    let file = snippet(path, &format!("fn f() {{\n{body}\n}}"));
    dense_idioms(&file).iter().map(|violation| violation.line).collect()
}

#[test]
fn the_domain_and_the_replica_have_no_dense_idioms() {
    expect_none(&rust_files().iter().flat_map(dense_idioms).collect::<Vec<_>>());
}

#[test]
fn dense_idioms_are_found_where_they_are_banned() {
    for bad in [
        "let (a, b) = (x, y);",
        "let (a, b) = (\"x\", 'y');",
        "let (mut a, b): (Map<u8, u8>, [u8; 2]) =\n(f(x, y), [0; 2]);",
        "let ((a, _), b) = (\nx,\ny,\n);",
        "(self.a, self.b) = (x, y);",
        "match x { A => (a, b) = (x, y), B => {} }",
        "x.filter(|_| is_due)",
        "x.filter(\nmove |_| is_due)",
        "map.extend([(key, value)]);",
        "list.extend([\n\"item\",\n]);",
        "list.extend((a > b).then(|| x));",
        "list.extend(is_due\n.then_some(x));",
    ] {
        assert_eq!(reported_lines("crates/core/src/domain/mod.rs", bad), [2], "{bad}");
        assert_eq!(reported_lines("crates/replica/src/tests/mod.rs", bad), [2], "{bad}");
        assert!(reported_lines("crates/api/src/lib.rs", bad).is_empty(), "{bad}");
    }
}

#[test]
fn code_that_only_resembles_a_dense_idiom_is_accepted() {
    for good in [
        "let (a, b) = x.split_at(1);",
        "let (a, b) = (x, y).min(z);",
        "let pair: (u8, u8) = (x, y);",
        "*get(a, b) = (x, y);",
        "(a, b) == (x, y)",
        "let (Some(a), Some(b)) = (x, y) else { return };",
        "if let (Some(a), Some(b)) = (x, y) {}",
        "x.filter(|(_, end)| *end > 0)",
        "list.extend([a, \"b\"]);",
        "list.extend([0; 8]);",
        "list.extend(all.filter_map(|x| x.is_due.then_some(x)));",
        "// let (a, b) = (x, y);\nlet text = \"x.filter(|_| y)\";",
    ] {
        assert!(reported_lines("crates/replica/src/lib.rs", good).is_empty(), "{good}");
    }
}
