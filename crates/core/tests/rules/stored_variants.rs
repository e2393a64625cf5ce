//! Every event, refusal and kind of record keeps its position and its fields.

use std::fmt::Debug;

use quartermaster_core::codec::{self, Malformed};
use quartermaster_core::domain::command::CommandKind;
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::refusal::Refusal;
use serde::de::DeserializeOwned;

use crate::golden::golden_lines;

pub(crate) const FORMAT: u8 = 1;
/// The highest position that is encoded in one byte. No enum has that many variants.
const UNUSED_POSITION: u8 = 250;

/// Returns the name of a value's variant, followed by the names of the variants and structs that it directly wraps.
pub(crate) fn variant_name(value: &impl Debug) -> String {
    let text = format!("{value:?}");
    let names = text.split(|c: char| c != '(' && !c.is_ascii_alphabetic()).next().unwrap_or_default();
    names.trim_end_matches('(').replace('(', ".")
}

/// Returns the name and the bytes of the variant that `tag` selects, if there is one. Zeros decode as empty fields.
fn sample<T: DeserializeOwned + Debug>(tag: &[u8]) -> Result<(String, Vec<u8>), Malformed> {
    let input = [tag, &[0; 1_000]].concat();
    let (value, rest) = codec::decode_front::<T>(FORMAT, &input)?;
    Ok((variant_name(&value), input[..input.len() - rest.len()].to_vec()))
}

fn is_unused<T: DeserializeOwned + Debug>(tag: &[u8]) -> bool {
    sample::<T>(tag).is_err_and(|error| error.to_string().contains("variant index"))
}

/// Returns the tag of every variant below `tag`, so that a new one is found without being listed.
pub(crate) fn tags<T: DeserializeOwned + Debug>(tag: &[u8]) -> Vec<Vec<u8>> {
    let below = |position: u8| [tag, &[position]].concat();
    if !is_unused::<T>(&below(UNUSED_POSITION)) {
        return vec![tag.to_vec()];
    }

    let used = (0..UNUSED_POSITION).map(below).take_while(|tag| !is_unused::<T>(tag));
    used.flat_map(|tag| tags::<T>(&tag)).collect()
}

fn samples<T: DeserializeOwned + Debug>() -> Vec<(String, Vec<u8>)> {
    let sample =
        |tag: Vec<u8>| sample::<T>(&tag).unwrap_or_else(|error| panic!("cannot make a sample of {tag:?}: {error}"));
    tags::<T>(&[FORMAT]).into_iter().map(sample).collect()
}

/// Returns the [`variant_name`] of every variant.
pub(crate) fn variant_names<T: DeserializeOwned + Debug>() -> Vec<String> {
    samples::<T>().into_iter().map(|(name, _)| name).collect()
}

fn check<T: DeserializeOwned + Debug>(file: &str) {
    for (name, bytes) in golden_lines(file, &samples::<T>()) {
        assert_eq!(
            codec::decode::<T>(FORMAT, &bytes).map(|value| variant_name(&value)),
            Ok(name),
            "a stored variant has moved or changed: add a new one at the end. If it was renamed, edit tests/golden/{file}"
        );
    }
}

#[test]
fn events_keep_their_positions_and_fields() {
    check::<Event>("event-variants");
}

#[test]
fn refusals_keep_their_positions_and_fields() {
    check::<Refusal>("refusal-variants");
}

#[test]
fn kinds_keep_their_positions() {
    check::<CommandKind>("kinds");
}
