//! Names and their validation, and the collection types used in the state.
//!
//! Every collection is persistent (a clone shares structure) and ordered, so that a frozen view costs nothing and every
//! node iterates in the same order.

use super::refusal::Refusal;
use super::rules::Rules;
use super::stored::words::Word;

/// An ordered, persistent map: cloning is O(1), iteration order is the same on every node.
pub type Map<K, V> = imbl::OrdMap<K, V>;
/// An ordered, persistent set.
pub type Set<T> = imbl::OrdSet<T>;

/// A name as its owner wrote it: 1 to [`MAX_NAME_CHARS`] characters, checked by [`is_name`]. A short name is stored
/// inline, without a reference count.
pub type Name = smol_str::SmolStr;
/// A slave's GUID, exactly as reported.
pub type SlaveId = Name;

/// Maximum length of a name, in characters.
pub const MAX_NAME_CHARS: usize = 100;

/// Returns true if `name` may name a pool, user, role, slave or stack: no control characters, no `/`, not only
/// whitespace.
#[must_use]
pub fn is_name(name: &str) -> bool {
    // Most names are ASCII, and can be checked without decoding them.
    let plain = |byte: u8| byte.is_ascii_graphic() && byte != b'/';
    if (1..=MAX_NAME_CHARS).contains(&name.len()) && name.bytes().all(plain) {
        return true;
    }

    let length = name.chars().count();
    (1..=MAX_NAME_CHARS).contains(&length)
        && !name.trim().is_empty()
        && !name.chars().any(|c| c.is_control() || c == '/')
}

/// Refuses an invalid name.
///
/// # Errors
/// Returns [`Refusal::BadName`] with `what`, the kind of thing that the name is for.
pub fn check_name(what: Word, name: &str) -> Result<(), Refusal> {
    if is_name(name) { Ok(()) } else { Err(Refusal::BadName { what, name: shortened(name) }) }
}

/// Refuses an invalid name for a new object. Since rules version 6, this includes names with surrounding whitespace,
/// `.` and `..` (which cannot appear in a URL path), and user names with a colon (which Basic authentication cannot
/// carry).
///
/// # Errors
/// Returns [`Refusal::BadName`] with `what`, the kind of thing that the name is for.
pub fn check_new_name(rules: Rules, what: Word, name: &str) -> Result<(), Refusal> {
    check_name(what.clone(), name)?;
    if rules.refuses_invisible_names() && what == Word::USER && has_invisible_characters(name) {
        return Err(Refusal::BadName { what, name: shortened(&name.escape_default().to_string()) });
    }

    let is_user_with_colon = what == Word::USER && name.contains(':');
    if !rules.has_strict_names() || (is_tidy(name) && !is_user_with_colon) {
        return Ok(());
    }
    Err(Refusal::BadName { what, name: shortened(name) })
}

/// Returns true if a name has one of Unicode's default ignorable code points, and so can look like another name.
fn has_invisible_characters(name: &str) -> bool {
    // Persian and the Indic scripts need the two joiners.
    let needs_joiners = name.chars().any(|letter| matches!(u32::from(letter), 0x620..=0xDFF));
    name.chars().any(|letter| match u32::from(letter) {
        0x200C | 0x200D => !needs_joiners,
        0xAD | 0x34F | 0x61C | 0x115F | 0x1160 | 0x17B4 | 0x17B5 | 0x180B..=0x180F | 0x200B | 0x200E | 0x200F => true,
        0x202A..=0x202E | 0x2060..=0x206F | 0x3164 | 0xFE00..=0xFE0F | 0xFEFF | 0xFFA0 | 0xFFF0..=0xFFF8 => true,
        0x1BCA0..=0x1BCA3 | 0x1D173..=0x1D17A | 0xE0000..=0xE0FFF => true,
        _ => false,
    })
}

/// Returns true if a name has no whitespace around it, and is not `.` or `..`.
fn is_tidy(name: &str) -> bool {
    name.trim().len() == name.len() && !matches!(name, "." | "..")
}

/// Refuses a free text that is too long or has control characters; empty is fine.
///
/// # Errors
/// Returns [`Refusal::BadName`] with `what`, the kind of text.
pub fn check_text(what: Word, text: &str, max_chars: usize) -> Result<(), Refusal> {
    let is_valid = text.chars().count() <= max_chars && !text.chars().any(|c| c.is_control() && c != '\n' && c != '\t');
    if is_valid { Ok(()) } else { Err(Refusal::BadName { what, name: shortened(text) }) }
}

/// Returns the first [`MAX_NAME_CHARS`] characters of a text.
pub(super) fn shortened(text: &str) -> Name {
    text.chars().take(MAX_NAME_CHARS).collect::<String>().into()
}

/// Refuses a number outside its limits.
///
/// # Errors
/// Returns [`Refusal::OutOfRange`] with the limits.
pub fn check_range(what: Word, value: u64, min: u64, max: u64) -> Result<(), Refusal> {
    if (min..=max).contains(&value) {
        return Ok(());
    }
    Err(Refusal::OutOfRange { what, asked: value, least: min, most: max })
}
