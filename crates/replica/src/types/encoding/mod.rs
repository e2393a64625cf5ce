//! The encoding of openraft's values on disk and on the wire.
//!
//! The encoding is positional, and openraft changes its types between releases. We therefore define our own layout for
//! each type in `layouts.rs`, and openraft is built without serde, so none of its values can reach a disk or a peer any
//! other way. Fields of these types are marked `#[serde(with = "encoding")]`.

mod layouts;

use std::sync::Arc;

use quartermaster_core::codec::{self, Malformed};
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A value that is encoded through one of our own layouts.
pub(crate) trait Encodable: Sized {
    /// The type that is encoded instead. Released builds read it, so it must never change.
    type Layout: Serialize + DeserializeOwned;

    /// Converts the value to its layout.
    fn to_layout(&self) -> Self::Layout;

    /// Converts a layout back to the value. Fails if openraft rejects it.
    fn from_layout(layout: Self::Layout) -> Result<Self, Malformed>;
}

/// Like [`codec::encode`], but through the value's layout.
pub(crate) fn encode<T: Encodable>(format: u8, value: &T) -> Vec<u8> {
    codec::encode(format, &value.to_layout())
}

/// Like [`codec::decode`], but through the value's layout.
pub(crate) fn decode<T: Encodable>(format: u8, bytes: &[u8]) -> Result<T, Malformed> {
    T::from_layout(codec::decode(format, bytes)?)
}

/// Serializes a field that is marked `#[serde(with = "encoding")]`.
pub(crate) fn serialize<T: Encodable, S: Serializer>(value: &T, serializer: S) -> Result<S::Ok, S::Error> {
    value.to_layout().serialize(serializer)
}

/// Deserializes a field that is marked `#[serde(with = "encoding")]`.
pub(crate) fn deserialize<'de, T: Encodable, D: Deserializer<'de>>(deserializer: D) -> Result<T, D::Error> {
    T::from_layout(T::Layout::deserialize(deserializer)?).map_err(D::Error::custom)
}

/// Implements [`Encodable`] for types that are their own layout.
macro_rules! identity_layouts {
    ($($plain:ty),*) => {$(
        impl Encodable for $plain {
            type Layout = Self;

            fn to_layout(&self) -> Self {
                self.clone()
            }

            fn from_layout(layout: Self) -> Result<Self, Malformed> {
                Ok(layout)
            }
        }
    )*};
}

identity_layouts!((), bool, u64, String);

impl<T: Encodable> Encodable for Option<T> {
    type Layout = Option<T::Layout>;

    fn to_layout(&self) -> Self::Layout {
        self.as_ref().map(T::to_layout)
    }

    fn from_layout(layout: Self::Layout) -> Result<Self, Malformed> {
        layout.map(T::from_layout).transpose()
    }
}

impl<T: Encodable, E: Encodable> Encodable for Result<T, E> {
    type Layout = Result<T::Layout, E::Layout>;

    fn to_layout(&self) -> Self::Layout {
        self.as_ref().map(T::to_layout).map_err(E::to_layout)
    }

    fn from_layout(layout: Self::Layout) -> Result<Self, Malformed> {
        match layout {
            Ok(value) => T::from_layout(value).map(Ok),
            Err(error) => E::from_layout(error).map(Err),
        }
    }
}

impl<T: Encodable> Encodable for Vec<T> {
    type Layout = Vec<T::Layout>;

    fn to_layout(&self) -> Self::Layout {
        self.iter().map(T::to_layout).collect()
    }

    fn from_layout(layout: Self::Layout) -> Result<Self, Malformed> {
        layout.into_iter().map(T::from_layout).collect()
    }
}

impl<T: Encodable> Encodable for Arc<T> {
    type Layout = T::Layout;

    fn to_layout(&self) -> Self::Layout {
        T::to_layout(self)
    }

    fn from_layout(layout: Self::Layout) -> Result<Self, Malformed> {
        T::from_layout(layout).map(Arc::new)
    }
}
