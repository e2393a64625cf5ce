//! Macros for types that are serialized as strings.

/// Implements serialization through `Display` and `FromStr`, and an OpenAPI schema of type `string`.
macro_rules! as_string {
    ($name:ident, $schema:expr) => {
        impl serde::Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                to.collect_str(self)
            }
        }

        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<$name, D::Error> {
                String::deserialize(from)?.parse().map_err(serde::de::Error::custom)
            }
        }

        #[cfg(feature = "server")]
        impl utoipa::PartialSchema for $name {
            fn schema() -> utoipa::openapi::RefOr<utoipa::openapi::Schema> {
                let complete: fn(utoipa::openapi::ObjectBuilder) -> utoipa::openapi::ObjectBuilder = $schema;
                complete(utoipa::openapi::ObjectBuilder::new().schema_type(utoipa::openapi::Type::String)).into()
            }
        }

        #[cfg(feature = "server")]
        impl utoipa::ToSchema for $name {}
    };
}

/// Defines an enum that is serialized as a string. Unknown strings from newer nodes are deserialized as `Other`.
macro_rules! string_enum {
    ($(#[$doc:meta])* pub enum $name:ident { $($(#[$variant_doc:meta])* $variant:ident = $word:literal,)* }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
        #[cfg_attr(not(feature = "server"), non_exhaustive)]
        pub enum $name {
            $($(#[$variant_doc])* $variant,)*
            /// A value that this version does not recognize.
            #[default]
            Other,
        }

        impl $name {
            /// The string forms of all known variants.
            pub const WORDS: &[&str] = &[$($word),*];

            /// Returns the string form that the API uses.
            #[must_use]
            pub const fn as_str(self) -> &'static str {
                match self {
                    $($name::$variant => $word,)*
                    $name::Other => "other",
                }
            }
        }

        impl From<&str> for $name {
            fn from(word: &str) -> $name {
                match word {
                    $($word => $name::$variant,)*
                    _ => $name::Other,
                }
            }
        }

        impl std::str::FromStr for $name {
            type Err = !;

            fn from_str(word: &str) -> Result<$name, Self::Err> {
                Ok(word.into())
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(self.as_str())
            }
        }

        as_string!($name, |schema| schema.enum_values(Some($name::WORDS.iter().copied())));
    };
}
