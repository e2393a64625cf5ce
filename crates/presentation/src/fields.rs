//! Compiler-checked names of response fields, for tables and forms that work on untyped JSON.
//!
//! Each macro expands to plain strings. It also puts `offset_of!` for the field into an unused constant, so that a
//! misspelled or removed field fails to compile.

/// A field's name in JSON: `name!(Pool.used_bytes)` is `"used_bytes"`.
#[macro_export]
macro_rules! name {
    ($response:ident . $field:ident) => {{
        const _: usize = std::mem::offset_of!(quartermaster_types::api::$response, $field);
        $crate::fields::in_json!($field)
    }};
}

/// The names of several fields: `names!(Pool: name stack)` is `&["name", "stack"]`.
#[macro_export]
macro_rules! names {
    ($response:ident: $($field:ident)+) => {
        &[$($crate::fields::name!($response.$field)),+]
    };
}

/// A JSON pointer: `pointer!(SeatType.rules, SeatRules.deny)` is `"/rules/deny"`. It may end with a key of a map:
/// `pointer!(SeatDay.denied; "no_seats")`.
#[macro_export]
macro_rules! pointer {
    ($($response:ident . $field:ident),+ $(; $key:literal)?) => {{
        $(const _: &str = $crate::fields::name!($response.$field);)+
        concat!($("/", $crate::fields::in_json!($field),)+ $("/", $key)?)
    }};
}

/// Several JSON pointers, each group with optional paths that are not checked: `pointers!([Pool: name; "gate/state"]
/// [Stack: id])` is `&["/name", "/gate/state", "/id"]`.
#[macro_export]
macro_rules! pointers {
    ($([$response:ident: $($field:ident)+ $(; $($path:literal)+)?])+) => {
        &[$($($crate::fields::pointer!($response.$field),)+ $($(concat!("/", $path),)+)?)+]
    };
}

/// Maps a Rust field name to its JSON name, which differs only for a keyword.
#[macro_export]
macro_rules! in_json {
    (product) => {
        "type"
    };
    ($field:ident) => {
        stringify!($field)
    };
}

pub use in_json;
pub use name;
pub use names;
pub use pointer;
pub use pointers;
