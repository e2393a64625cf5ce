//! Parses and formats byte sizes such as `10TB`, `1.5 GB` and `1048576`. All units are powers of 1024, as in Splunk.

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
    let wrong = || QuantityError::Malformed(text.to_owned());
    let (whole, decimals) = number.split_once('.').unwrap_or((number, "0"));
    let is_number = |digits: &str| !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    if !is_number(whole) || !is_number(decimals) || decimals.len() > MAX_DECIMALS {
        return Err(wrong());
    }
    // In some locales, 500.000 means 500,000.
    if number.contains('.') && (decimals.len() == 3 || number == lower) {
        return Err(QuantityError::Ambiguous(text.to_owned()));
    }
    let too_large = || QuantityError::TooLarge(text.to_owned());
    let (whole, unit): (u64, u64) = (whole.parse().map_err(|_too_large| too_large())?, 1 << (10 * power));
    let part: u128 = decimals.parse().map_err(|_not_digits| wrong())?;
    let scale = decimals.bytes().fold(1_u128, |scale, _| scale * 10);
    let part = u64::try_from((part * u128::from(unit)).div_ceil(scale)).map_err(|_too_large| too_large())?;
    whole.checked_mul(unit).and_then(|whole| whole.checked_add(part)).ok_or_else(too_large)
}

/// Formats `bytes` with a unit and at most one decimal, without floats.
#[must_use]
pub fn human(bytes: u64) -> String {
    let power = (1..=5_u32).rev().find(|power| bytes >= 1 << (10 * power)).unwrap_or(0);
    let unit = ["B", "KB", "MB", "GB", "TB", "PB"][power as usize];
    let scale = 1_u64 << (10 * power);
    let tenths = bytes % scale * 10 / scale.max(1);
    if power == 0 || tenths == 0 {
        format!("{} {unit}", bytes / scale)
    } else {
        format!("{}.{tenths} {unit}", bytes / scale)
    }
}

/// Formats a count with a noun whose plural ends in s, such as "1 seat" or "2 seats".
#[must_use]
pub fn counted(number: u64, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// Formats a size so that [`bytes`] parses it back exactly. A unit is used only if it causes no rounding.
#[must_use]
pub fn exact(amount: u64) -> String {
    Some(human(amount)).filter(|text| bytes(text) == Ok(amount)).unwrap_or_else(|| amount.to_string())
}

/// Formats a size for a message, adding the exact number of bytes if the short form is rounded.
#[must_use]
pub fn volume(amount: u64) -> String {
    let rounded = human(amount);
    if bytes(&rounded) == Ok(amount) { rounded } else { format!("{rounded} ({amount} bytes)") }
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
