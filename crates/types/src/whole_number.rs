//! Deserializes whole numbers that may be written as `12345.0`, as they are by programs that compute with floats. Use
//! these functions with serde's `deserialize_with`.

use std::collections::BTreeMap;
use std::fmt;

use serde::de::{Error, Unexpected, Visitor};
use serde::{Deserialize, Deserializer};

/// The largest float that cannot be another whole number after rounding.
const MAX_EXACT_FLOAT: f64 = ((1_u64 << f64::MANTISSA_DIGITS) - 1) as f64;

#[derive(Deserialize)]
#[serde(transparent)]
struct WholeNumber(#[serde(deserialize_with = "required")] u64);

/// Reads one number.
///
/// # Errors
/// Fails if it is negative, has a fraction, or is too large to be exact.
pub fn required<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    deserializer.deserialize_u64(NumberVisitor)
}

/// Reads a number or `null`.
///
/// # Errors
/// Fails like [`required`].
pub fn optional<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u64>, D::Error> {
    Ok(Option::<WholeNumber>::deserialize(deserializer)?.map(|number| number.0))
}

/// Reads numbers by their names, into a map or an optional map. `null` gives the default.
///
/// # Errors
/// Fails like [`required`].
pub fn by_name<'de, D, M>(deserializer: D) -> Result<M, D::Error>
where
    D: Deserializer<'de>,
    M: From<BTreeMap<String, u64>> + Default,
{
    let Some(numbers) = Option::<BTreeMap<String, WholeNumber>>::deserialize(deserializer)? else {
        return Ok(M::default());
    };
    Ok(M::from(numbers.into_iter().map(|(name, number)| (name, number.0)).collect()))
}

struct NumberVisitor;

impl Visitor<'_> for NumberVisitor {
    type Value = u64;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("u64")
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<u64, E> {
        Ok(number)
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<u64, E> {
        u64::try_from(number).map_err(|_negative| E::invalid_value(Unexpected::Signed(number), &self))
    }

    fn visit_f64<E: Error>(self, number: f64) -> Result<u64, E> {
        if number.fract() != 0.0 || !(0.0..=MAX_EXACT_FLOAT).contains(&number) {
            return Err(E::invalid_type(Unexpected::Float(number), &self));
        }
        Ok(number as u64)
    }
}
