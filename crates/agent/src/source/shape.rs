//! Parses only the named fields of a response. A full JSON tree could use a hundred times as much memory as the
//! response itself.
//!
//! ```text
//! shape   Object(&["name"], &[("usage", Sum)])
//! input   {"name": "a", "key": "secret", "usage": {"x": 1, "y": 2}}
//! result  {"name": "a", "usage": 3}
//! ```

use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};

use super::MAX_PER_SOURCE;
use super::fields::{MAX_TEXT_CHARS, number};

/// The maximum number of items that are kept of a list: one more than a source may have, so that an excess shows.
const MAX_ITEMS: usize = MAX_PER_SOURCE + 1;

/// Describes the parts of a JSON value to keep. A value of another type becomes null.
#[derive(Debug, Clone, Copy)]
pub(super) enum Shape {
    /// A number, a boolean or the beginning of a string.
    Scalar,
    /// These scalar fields of an object, and these nested ones.
    Object(&'static [&'static str], &'static [(&'static str, Shape)]),
    /// The first items of a list.
    List(&'static Shape),
    /// The first values of an object, as a list.
    Values(&'static Shape),
    /// The sum of an object's fields.
    Sum,
}

impl Shape {
    pub(super) fn parse(self, json: &[u8]) -> serde_json::Result<Value> {
        let mut deserializer = serde_json::Deserializer::from_slice(json);
        let value = self.deserialize(&mut deserializer)?;
        deserializer.end().map(|()| value)
    }

    fn scalar(self, value: impl Into<Value>) -> Value {
        if matches!(self, Shape::Scalar) { value.into() } else { Value::Null }
    }

    /// Returns the shape of an object's field, or `None` if the field is not kept.
    fn field(self, name: &str) -> Option<Shape> {
        match self {
            Shape::Object(scalars, _) if scalars.contains(&name) => Some(Shape::Scalar),
            Shape::Object(_, nested) => nested.iter().find(|(known, _)| *known == name).map(|(_, shape)| *shape),
            Shape::Sum => Some(Shape::Scalar),
            Shape::Values(shape) => Some(*shape),
            Shape::Scalar | Shape::List(_) => None,
        }
    }
}

impl<'de> DeserializeSeed<'de> for Shape {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Shape {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any value")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(self.scalar(value))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(self.scalar(value))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        Ok(self.scalar(value))
    }

    fn visit_f64<E>(self, value: f64) -> Result<Value, E> {
        Ok(self.scalar(value))
    }

    fn visit_str<E>(self, value: &str) -> Result<Value, E> {
        Ok(self.scalar(value.trim().chars().take(MAX_TEXT_CHARS).collect::<String>()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Value, A::Error> {
        let mut items = Vec::new();
        while let Shape::List(shape) = self
            && items.len() < MAX_ITEMS
        {
            let Some(item) = list.next_element_seed(*shape)? else { return Ok(items.into()) };
            items.push(item);
        }

        // The rest of the list must still be consumed.
        while list.next_element::<IgnoredAny>()?.is_some() {}
        Ok(if matches!(self, Shape::List(_)) { items.into() } else { Value::Null })
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<Value, A::Error> {
        let mut fields = Map::new();
        let mut values = Vec::new();
        let mut total = 0_u64;
        while let Some(name) = object.next_key::<String>()? {
            let shape = if values.len() < MAX_ITEMS { self.field(&name) } else { None };
            let Some(shape) = shape else {
                object.next_value::<IgnoredAny>()?;
                continue;
            };

            let value = object.next_value_seed(shape)?;
            match self {
                Shape::Sum => total = total.saturating_add(number(&value).unwrap_or(0)),
                Shape::Values(_) => values.push(value),
                _ => drop(fields.insert(name, value)),
            }
        }

        Ok(match self {
            Shape::Object(..) => fields.into(),
            Shape::Values(_) => values.into(),
            Shape::Sum => total.into(),
            Shape::Scalar | Shape::List(_) => Value::Null,
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const SHAPE: Shape = Shape::Object(
        &["a", "b"],
        &[("list", Shape::List(&Shape::Scalar)), ("n", Shape::Values(&Shape::Scalar)), ("sum", Shape::Sum)],
    );

    fn kept(value: &Value) -> Value {
        SHAPE.parse(value.to_string().as_bytes()).unwrap()
    }

    #[test]
    fn only_named_fields_of_the_right_type_are_kept() {
        let all =
            json!({"a": " x ", "b": [1], "c": 1, "list": [1.5, {}], "n": {"x": [], "y": 0}, "sum": {"x": 2, "y": "3"}});
        assert_eq!(kept(&all), json!({"a": "x", "b": null, "list": [1.5, null], "n": [null, 0], "sum": 5}));
        assert_eq!(kept(&json!([{"a": 0}])), Value::Null);
        assert!(SHAPE.parse(b"{} x").is_err() && SHAPE.parse(b"{\"c\": [").is_err());
    }

    #[test]
    fn long_lists_and_strings_are_cut() {
        let kept = kept(&json!({"a": "x".repeat(9_000), "list": vec![0; 9_000]}));
        assert_eq!(kept, json!({"a": "x".repeat(MAX_TEXT_CHARS), "list": vec![0; MAX_ITEMS]}));
    }
}
