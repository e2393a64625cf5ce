//! Makes a sample command for each variant of each enum that a command can contain, at each place where it can be.
//!
//! The samples come from a deserializer that invents its input, so no type has to be listed. An enum, an option and a
//! collection are each a *fork*, at which the deserializer takes the first variant, `None` or no elements unless it is
//! told otherwise. A sample departs from that only on the way to its variant, so it uses no other new feature.

use std::any::type_name;

use quartermaster_core::codec;
use quartermaster_core::domain::command::Command;
use serde::Deserialize as _;
use serde::de::IntoDeserializer as _;
use serde::de::value::{Error, SeqDeserializer};
use serde::de::{DeserializeSeed, Deserializer, EnumAccess, MapAccess, SeqAccess, VariantAccess, Visitor};

/// A command that contains a certain variant.
pub(crate) struct Sample {
    pub(crate) command: Command,
    /// The name of the variant's enum.
    pub(super) name: &'static str,
    /// All variants of that enum.
    pub(super) variants: &'static [&'static str],
    pub(super) position: usize,
}

/// Returns all samples, except for usage reports. Those have their own encoding, which contains no enum.
pub(crate) fn samples() -> Vec<Sample> {
    let mut samples = Vec::new();
    explore(&[], &mut samples);
    samples
}

/// Adds the samples that begin with these choices, and make their other choices within the last of them.
fn explore(choices: &[usize], samples: &mut Vec<Sample>) {
    let mut inventor = Inventor { choices, forks: Vec::new() };
    let command = match Command::deserialize(&mut inventor) {
        Ok(command) => command,
        Err(_) if inventor.forks[0].variants[choices[0]] == "ReportUsage" => return,
        Err(error) => panic!("cannot make a sample for the choices {choices:?}: {error}"),
    };

    let last = choices.len().saturating_sub(1);
    for (number, fork) in inventor.forks.iter().enumerate().take(inventor.forks[last].end).skip(last) {
        let position = choices.get(number).copied().unwrap_or(0);
        if let Some(name) = fork.name {
            samples.push(Sample { command: command.clone(), name, variants: fork.variants, position });
        }

        if number >= choices.len() {
            for other in 1..fork.variants.len() {
                let mut choices = choices.to_vec();
                choices.resize(number, 0);
                choices.push(other);
                explore(&choices, samples);
            }
        }
    }
}

struct Fork {
    /// The name of the enum. Options and collections have none.
    name: Option<&'static str>,
    variants: &'static [&'static str],
    /// The number of the first fork that is not within this one.
    end: usize,
}

struct Inventor<'a> {
    /// What to choose at the first forks.
    choices: &'a [usize],
    /// The forks so far.
    forks: Vec<Fork>,
}

impl Inventor<'_> {
    fn fork<T>(
        &mut self,
        name: Option<&'static str>,
        variants: &'static [&'static str],
        visit: impl FnOnce(&mut Self, usize) -> T,
    ) -> T {
        let number = self.forks.len();
        self.forks.push(Fork { name, variants, end: 0 });
        let value = visit(self, self.choices.get(number).copied().unwrap_or(0));
        self.forks[number].end = self.forks.len();
        value
    }

    fn none_or_one<T>(&mut self, visit: impl FnOnce(&mut Self, usize) -> T) -> T {
        self.fork(None, &["none", "one"], visit)
    }
}

/// Implements the methods for types without parts.
macro_rules! plain {
    ($($($method:ident)* => $visit:ident($($value:expr)?);)*) => {
        $(plain!(@each [$($method)*] $visit ($($value)?));)*
    };
    (@each [$($method:ident)*] $visit:ident $arguments:tt) => {
        $(fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            visitor.$visit $arguments
        })*
    };
}

impl<'de> Deserializer<'de> for &mut Inventor<'_> {
    type Error = Error;

    plain! {
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128 => visit_u8(0);
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128 => visit_u8(0);
        deserialize_f32 deserialize_f64 deserialize_identifier => visit_u8(0);
        deserialize_bool => visit_bool(false);
        deserialize_char => visit_char(' ');
        deserialize_str deserialize_string => visit_borrowed_str("");
        deserialize_bytes deserialize_byte_buf => visit_borrowed_bytes(&[]);
        deserialize_unit deserialize_any deserialize_ignored_any => visit_unit();
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.fork(Some(name), variants, |inventor, position| visitor.visit_enum(Variant { inventor, position }))
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.none_or_one(|inventor, count| if count == 0 { visitor.visit_none() } else { visitor.visit_some(inventor) })
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        // A conditional command stores its inner command as bytes, which must be valid.
        if type_name::<V::Value>() == type_name::<Vec<u8>>() {
            return visitor.visit_seq(SeqDeserializer::new(codec::encode(1, &Command::Mark).into_iter()));
        }
        self.none_or_one(|inventor, left| visitor.visit_seq(Parts { inventor, left }))
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.none_or_one(|inventor, left| visitor.visit_map(Parts { inventor, left }))
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, left: usize, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_seq(Parts { inventor: self, left })
    }

    fn deserialize_struct<V: Visitor<'de>>(self, _: &str, fields: &[&str], visitor: V) -> Result<V::Value, Error> {
        self.deserialize_tuple(fields.len(), visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(self, _: &str, count: usize, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_tuple(count, visitor)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_unit()
    }
}

/// The fields of a struct, or the elements of a collection.
struct Parts<'a, 'b> {
    inventor: &'a mut Inventor<'b>,
    left: usize,
}

impl<'de> SeqAccess<'de> for Parts<'_, '_> {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        if self.left == 0 {
            return Ok(None);
        }
        self.left -= 1;
        seed.deserialize(&mut *self.inventor).map(Some)
    }
}

impl<'de> MapAccess<'de> for Parts<'_, '_> {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        self.next_element_seed(seed)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        seed.deserialize(&mut *self.inventor)
    }
}

struct Variant<'a, 'b> {
    inventor: &'a mut Inventor<'b>,
    position: usize,
}

impl<'de> EnumAccess<'de> for Variant<'_, '_> {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self), Error> {
        Ok((seed.deserialize(self.position.into_deserializer())?, self))
    }
}

impl<'de> VariantAccess<'de> for Variant<'_, '_> {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        Ok(())
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Error> {
        seed.deserialize(self.inventor)
    }

    fn tuple_variant<V: Visitor<'de>>(self, count: usize, visitor: V) -> Result<V::Value, Error> {
        self.inventor.deserialize_tuple(count, visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, fields: &[&str], visitor: V) -> Result<V::Value, Error> {
        self.inventor.deserialize_tuple(fields.len(), visitor)
    }
}
