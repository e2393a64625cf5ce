//! The layouts in which commands and the state are stored, and their conversion to and from the model.
//!
//! A *checkpoint* is a saved copy of the state as of one record, from which later records can be replayed.
//!
//! The encoding identifies fields and variants by their position, so a released layout can never change. When a command
//! gains a field, its stored enum therefore gains a variant, and the rules see one command with an optional field. A
//! command that does not use the field is still stored in the old variant, which older nodes can decode.
//!
//! Any other type that derives `Serialize` is its own stored layout. `docs/contributing/formats.md` has the recipes.

/// Converts between a stored enum and its model, in both directions.
///
/// `same` lists the variants that are alike in both. In the other rows, each side serves as a pattern in one direction
/// and as an expression in the other. The compiler therefore checks that every value has a counterpart, and
/// that no field is lost.
macro_rules! conversions {
    (
        $stored:ident <=> $model:ident;
        same: $($variant:ident $fields:tt),*;
        $([$($left:tt)*] <=> [$($right:tt)*];)*
    ) => {
        impl From<$stored> for $model {
            fn from(stored: $stored) -> $model {
                match stored {
                    $($stored::$variant $fields => $model::$variant $fields,)*
                    $($($left)* => $($right)*,)*
                }
            }
        }

        impl From<$model> for $stored {
            fn from(model: $model) -> $stored {
                match model {
                    $($model::$variant $fields => $stored::$variant $fields,)*
                    $($($right)* => $($left)*,)*
                }
            }
        }
    };
}

pub(super) mod account;
pub mod batch;
pub mod checkpoint;
pub(super) mod command;
pub(super) mod conditional;
mod intent;
pub(super) mod oidc;
pub(super) mod seat;
pub(super) mod source;
pub mod words;
