//! Parses and formats byte sizes such as `10TB`, `1.5 GB` and `1048576`. All units are powers of 1024, as in Splunk.
//! Also parses and formats counts.

use std::cmp::Ordering;
use std::num::ParseIntError;
use std::str::FromStr;

/// Lowercase unit names and their powers of 1024. Longer names come first, because they are matched as suffixes.
const UNITS: [(&str, u32); 18] = [
    ("bytes", 0),
    ("byte", 0),
    ("pib", 5),
    ("tib", 4),
    ("gib", 3),
    ("mib", 2),
    ("kib", 1),
    ("pb", 5),
    ("tb", 4),
    ("gb", 3),
    ("mb", 2),
    ("kb", 1),
    ("p", 5),
    ("t", 4),
    ("g", 3),
    ("m", 2),
    ("k", 1),
    ("b", 0),
];

/// The units used for formatting, indexed by their power of 1024.
const SYMBOLS: [&str; 6] = ["B", "KB", "MB", "GB", "TB", "PB"];

/// The smallest size without a unit that is assumed to be meant as bytes.
const MIN_PLAUSIBLE_BYTES: u64 = 1 << 20;

/// Maximum number of decimal places. With more, the calculation could overflow.
const MAX_DECIMALS: usize = 18;

/// An error from parsing a size.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum QuantityError {
    /// The text is not a number, or has an unknown unit.
    #[error("invalid size `{}`: expected a value such as 500MB, 1.5TB or 1048576", .0.escape_debug())]
    Malformed(String),
    /// The point could be either a decimal point or a thousands separator.
    #[error(
        "ambiguous size `{}`: the decimal point could be a thousands separator; omit it, or use one or two decimals \
         and a unit",
        .0.escape_debug()
    )]
    Ambiguous(String),
    /// The size does not fit in 64 bits.
    #[error("size `{0}` is too large")]
    TooLarge(String),
    /// The size has no unit, and is too small to be meant as bytes.
    #[error("the unit is missing; write {0}B, {0}MB or {0}GB")]
    MissingUnit(u64),
}

/// An error from parsing a count.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CountError {
    /// The number has a sign, so it was probably meant as a change to the current value.
    #[error("invalid number: give the new total, without a sign")]
    Signed,
    /// The text is not a whole number in the range of the type.
    #[error("invalid number: {0}")]
    Malformed(ParseIntError),
}

/// Parses a count that replaces a stored one. Unlike [`str::parse`], this does not read `+2` as 2.
///
/// # Errors
/// Fails if `text` has a sign, or is not a whole number that fits in `T`.
pub fn count<T: FromStr<Err = ParseIntError>>(text: &str) -> Result<T, CountError> {
    let text = text.trim();
    if text.starts_with(['+', '-']) {
        return Err(CountError::Signed);
    }
    text.parse().map_err(CountError::Malformed)
}

/// Like [`bytes`], for a quota or a limit that a person has typed.
///
/// # Errors
/// Also fails if `text` has no unit, and is so small that it was probably not meant as bytes.
pub fn typed_bytes(text: &str) -> Result<u64, QuantityError> {
    match count(text) {
        Ok(number @ 1..MIN_PLAUSIBLE_BYTES) => Err(QuantityError::MissingUnit(number)),
        Ok(_) | Err(_) => bytes(text),
    }
}

/// Parses a size in bytes. Fractions of a byte are rounded up, so that parsing and formatting the output of [`human`]
/// gives the same text again.
///
/// # Errors
/// Fails if `text` is not a number with a known unit, or if the size does not fit in 64 bits.
pub fn bytes(text: &str) -> Result<u64, QuantityError> {
    let lower = text.trim().to_ascii_lowercase();
    let (number, power) = UNITS
        .iter()
        .find_map(|(unit, power)| lower.strip_suffix(unit).map(|number| (number.trim_end(), *power)))
        .unwrap_or((lower.as_str(), 0));

    let malformed = || QuantityError::Malformed(text.to_owned());
    let (whole, decimals) = number.split_once('.').unwrap_or((number, "0"));
    let is_number = |digits: &str| !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    if !is_number(whole) || !is_number(decimals) || decimals.len() > MAX_DECIMALS {
        return Err(malformed());
    }

    // In some locales, 500.000 means 500,000. A point in a number without a unit is also suspect, because there are no
    // fractions of a byte.
    let has_unit = number != lower;
    if number.contains('.') && (decimals.len() == 3 || !has_unit) {
        return Err(QuantityError::Ambiguous(text.to_owned()));
    }

    // Integer arithmetic keeps large sizes exact: 1.5 KB is 1 * 1024 + 5 * 1024 / 10.
    let too_large = || QuantityError::TooLarge(text.to_owned());
    let unit: u64 = 1 << (10 * power);
    let whole: u64 = whole.parse().map_err(|_too_large| too_large())?;
    let fraction: u128 = decimals.parse().map_err(|_not_digits| malformed())?;
    let scale = decimals.bytes().fold(1_u128, |scale, _| scale * 10);
    let fraction = u64::try_from((fraction * u128::from(unit)).div_ceil(scale)).map_err(|_too_large| too_large())?;
    whole.checked_mul(unit).and_then(|whole| whole.checked_add(fraction)).ok_or_else(too_large)
}

/// Returns the power of 1024 of the largest unit that does not exceed `amount`.
fn largest_power(amount: u64) -> usize {
    (1..SYMBOLS.len()).rev().find(|power| amount >= 1_u64 << (10 * power)).unwrap_or(0)
}

/// Converts `amount` to hundredths of a unit, rounding down.
fn to_hundredths(amount: u64, power: usize) -> u128 {
    (u128::from(amount) * 100) >> (10 * power)
}

/// Formats hundredths of a unit without trailing zeros.
fn format_hundredths(hundredths: u128, power: usize) -> String {
    let number = format!("{}.{:02}", hundredths / 100, hundredths % 100);
    format!("{} {}", number.trim_end_matches('0').trim_end_matches('.'), SYMBOLS[power])
}

/// Formats a measured size, rounded down to one decimal. For numbers that people copy, use [`exact`] or [`at_least`].
#[must_use]
pub fn human(bytes: u64) -> String {
    let power = largest_power(bytes);
    format_hundredths(to_hundredths(bytes, power) / 10 * 10, power)
}

/// Formats a needed size, rounded up by at most 1%, so that [`bytes`] parses it back to at least `amount`.
#[must_use]
pub fn at_least(amount: u64) -> String {
    let power = largest_power(amount);
    let hundredths = to_hundredths(amount, power);
    // A number below 10 gets two decimals, and a larger one gets one.
    let step = if hundredths < 1_000 { 1 } else { 10 };
    let below = hundredths / step * step;

    for candidate in [below, below + step] {
        let text = format_hundredths(candidate, power);
        if bytes(&text).is_ok_and(|parsed| parsed >= amount) {
            return text;
        }
    }
    // The rounded size does not fit in 64 bits.
    exact(amount)
}

/// Formats a count with a noun whose plural ends in s, such as "1 seat" or "2 seats".
#[must_use]
pub fn counted(number: u64, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// Like [`counted`], for a level such as `nodes`, whose name is a plural.
#[must_use]
pub fn of_level(number: u64, level: &str) -> String {
    level.strip_suffix('s').map_or_else(|| format!("{number} {level}"), |noun| counted(number, noun))
}

/// Formats a licensed number of accounts, which could otherwise be mistaken for the users of the vendor's product.
#[must_use]
pub fn of_accounts(number: u64) -> String {
    format!("{} of this cluster", counted(number, "account"))
}

/// Formats a quota or a licensed size in the largest unit from which [`bytes`] parses it back exactly.
#[must_use]
pub fn exact(amount: u64) -> String {
    let power = exact_power(amount);
    format_hundredths(to_hundredths(amount, power), power)
}

/// Returns the power of 1024 of the unit that [`exact`] uses.
fn exact_power(amount: u64) -> usize {
    for power in (1..=largest_power(amount)).rev() {
        let hundredths = to_hundredths(amount, power);
        // From 10,000 on, only whole numbers are used. A size such as 12345.67 MB is no easier to read than bytes.
        let is_readable = hundredths < 1_000_000 || hundredths.is_multiple_of(100);
        if is_readable && bytes(&format_hundredths(hundredths, power)) == Ok(amount) {
            return power;
        }
    }
    0
}

/// Formats usage against a quota in the quota's unit, such as `14438 GB of 32798 GB`. Usage is rounded away from the
/// quota, so that a small difference stays visible: one byte more than 400 GB is `400.1 GB of 400 GB`. Usage below a
/// tenth of the quota's unit is shown in a smaller unit.
#[must_use]
pub fn used_of(used: u64, quota: u64) -> String {
    // Power 0 means that the quota is exact only in bytes. If that number is long, it is rounded to a larger unit.
    let power = match exact_power(quota) {
        0 if quota == 0 => largest_power(used),
        0 if quota >= MIN_PLAUSIBLE_BYTES => largest_power(quota),
        power => power,
    };
    let limit = format_hundredths(to_hundredths(quota, power), power);

    // Usage gets two decimals below 10, one below 1000, and none from there on.
    let hundredths = to_hundredths(used, power);
    let step = match hundredths {
        0..10 if used > 0 && power > 0 => return format!("{} of {limit}", human(used)),
        0..1_000 => 1,
        1_000..100_000 => 10,
        _ => 100,
    };
    let rounded = match used.cmp(&quota) {
        Ordering::Less => hundredths / step * step,
        Ordering::Equal => hundredths,
        Ordering::Greater => (u128::from(used) * 100).div_ceil(step << (10 * power)) * step,
    };
    format!("{} of {limit}", format_hundredths(rounded, power))
}

/// Formats a size for a message. If no larger unit is exact, the result has both the rounded size and the bytes.
#[must_use]
pub fn volume(amount: u64) -> String {
    let text = exact(amount);
    if amount >= 1024 && text.ends_with(" B") { format!("{} ({amount} bytes)", human(amount)) } else { text }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units_are_powers_of_1024_in_any_case() {
        assert_eq!(bytes("10TB"), Ok(10 << 40));
        assert_eq!(bytes("10tb"), Ok(10 << 40));
        assert_eq!(bytes("500 MB"), Ok(500 << 20));
        assert_eq!(bytes("1GiB"), Ok(1 << 30));
        assert_eq!(bytes("1048576"), Ok(1 << 20));
        assert_eq!(bytes("7b"), Ok(7));
        assert_eq!(bytes("0"), Ok(0));
        assert_eq!(bytes("1.5TB"), Ok(3 << 39));
        assert_eq!(bytes("12 bytes"), Ok(12));
    }

    #[test]
    fn formatted_sizes_round_trip() {
        for tenths in 10..10_240_u64 {
            for unit in 1..=5 {
                let text = human((tenths << (10 * unit)).div_ceil(10));
                assert_eq!(bytes(&text).map(human), Ok(text));
            }
        }
        assert_eq!(bytes(&human(u64::MAX)).map(human), Ok("16383.9 PB".to_owned()));
    }

    #[test]
    fn quotas_are_shown_as_they_were_typed() {
        for text in ["0 B", "200 B", "100 GB", "1400 GB", "1.3 TB", "1.25 TB", "1500 MB", "1073741825 B"] {
            assert_eq!(bytes(text).map(exact), Ok(text.to_owned()));
        }
    }

    #[test]
    fn exact_and_needed_sizes_are_sufficient_when_typed_back() {
        assert_eq!([1120 << 30, 1 << 40, (1 << 40) + 1].map(at_least), ["1.1 TB", "1 TB", "1.01 TB"]);

        let round = (0..54).flat_map(|shift| (1..1_100_u64).step_by(7).map(move |number| number << shift));
        for amount in round.flat_map(|amount| [amount - 1, amount, amount + 1]).chain([u64::MAX]) {
            assert_eq!(bytes(&exact(amount)), Ok(amount));
            let advised = bytes(&at_least(amount)).unwrap();
            assert!(advised >= amount && advised - amount <= amount / 100 + 1, "{amount}: {advised}");
        }
    }

    #[test]
    fn a_comparison_has_one_unit() {
        const GB: u64 = 1 << 30;
        for (used, quota, text) in [
            (14_438 * GB + GB / 2, 32_798 * GB, "14438 GB of 32798 GB"),
            (768 * GB, 1_536 * GB, "0.75 TB of 1.5 TB"),
            (2_048 * GB, 400 * GB, "2048 GB of 400 GB"),
            (0, 400 * GB, "0 GB of 400 GB"),
            (400 * GB - 1, 400 * GB, "399.9 GB of 400 GB"),
            (400 * GB + 1, 400 * GB, "400.1 GB of 400 GB"),
            (GB / 2, GB + 1, "0.5 GB of 1 GB"),
            (3 * GB, 0, "3 GB of 0 GB"),
            (2_000, 1_000, "2000 B of 1000 B"),
            (15 << 20, 100 * GB, "15 MB of 100 GB"),
            (5, 400 * GB, "5 B of 400 GB"),
        ] {
            assert_eq!(used_of(used, quota), text);
        }
    }

    #[test]
    fn invalid_sizes_are_rejected() {
        for text in [
            "",
            "MB",
            ".5TB",
            "1.TB",
            "1.5.5TB",
            "1.5",
            "500.000",
            "1.000GB",
            "1,5TB",
            "-1",
            "+1",
            "1e3",
            "ten",
            "99999999999999999999",
            "18446744073709551615KB",
            "16384PB",
        ] {
            assert!(bytes(text).is_err(), "{text}");
        }
    }

    #[test]
    fn human_rounds_to_one_decimal() {
        assert_eq!(human(0), "0 B");
        assert_eq!(human(1023), "1023 B");
        assert_eq!(human(10 << 40), "10 TB");
        assert_eq!(human(1536), "1.5 KB");
        assert_eq!(human(u64::MAX), "16383.9 PB");
    }
}
