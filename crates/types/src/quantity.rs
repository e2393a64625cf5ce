//! Parses and formats amounts of bytes such as `10TB`, `1.5 GB` and `1048576`. All units are powers of 1024, as in
//! Splunk.

/// Unit names and their powers of 1024, the largest first, in lower case.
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

/// Most decimals that are read: with more, a number of bytes does not fit in 64 bits.
const DECIMALS: usize = 18;

/// Why a text is no amount of bytes.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum QuantityError {
    /// It is no number, or has an unknown unit.
    #[error("`{}` is not a number of bytes, such as 500MB, 1.5TB or 1048576", .0.escape_debug())]
    Malformed(String),
    /// Its point may separate thousands.
    #[error(
        "`{}` may be a thousand times as much: write it without a point, or with one or two decimals and a unit",
        .0.escape_debug()
    )]
    Ambiguous(String),
    /// It is too large.
    #[error("`{0}` does not fit in 64 bits")]
    TooLarge(String),
}

/// Parses an amount of bytes. What is less than a byte is rounded up, so that each amount that [`human`] writes is read
/// back as one that it writes alike.
///
/// # Errors
/// When `text` is not a number with a known unit, or does not fit in 64 bits.
pub fn bytes(text: &str) -> Result<u64, QuantityError> {
    let lower = text.trim().to_ascii_lowercase();
    let (number, power) = UNITS
        .iter()
        .find_map(|(unit, power)| lower.strip_suffix(unit).map(|number| (number.trim_end(), *power)))
        .unwrap_or((lower.as_str(), 0));
    let wrong = || QuantityError::Malformed(text.to_owned());
    let (whole, decimals) = number.split_once('.').unwrap_or((number, "0"));
    let is_number = |digits: &str| !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    if !is_number(whole) || !is_number(decimals) || decimals.len() > DECIMALS {
        return Err(wrong());
    }
    // some write 500.000 for 500,000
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

/// A number with a noun whose plural ends in s: "1 seat", "2 seats".
#[must_use]
pub fn counted(number: u64, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// Formats `bytes` so that [`bytes`] reads them back exactly: with a unit, unless that would round them.
#[must_use]
pub fn exact(amount: u64) -> String {
    Some(human(amount)).filter(|text| bytes(text) == Ok(amount)).unwrap_or_else(|| amount.to_string())
}

/// Formats a limit for a sentence: one that is rounded comes with its exact bytes.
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
    fn what_is_shown_is_read_back() {
        for tenths in 10..10_240_u64 {
            for unit in 1..=5 {
                let shown = human((tenths << (10 * unit)).div_ceil(10));
                assert_eq!(bytes(&shown).map(human), Ok(shown));
            }
        }
        assert_eq!(bytes(&human(u64::MAX)).map(human), Ok("16383.9 PB".to_owned()));
    }

    #[test]
    fn what_is_no_amount_is_refused() {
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
    fn volumes_are_rounded_for_people() {
        assert_eq!(human(0), "0 B");
        assert_eq!(human(1023), "1023 B");
        assert_eq!(human(10 << 40), "10 TB");
        assert_eq!(human(1536), "1.5 KB");
        assert_eq!(human(u64::MAX), "16383.9 PB");
    }
}
