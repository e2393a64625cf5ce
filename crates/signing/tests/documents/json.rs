//! The strict JSON parser.

use quartermaster_signing::json::parse;

#[test]
fn duplicate_keys_are_rejected_at_any_depth() {
    assert!(parse(br#"{"a":1,"b":[{"c":1}]}"#).is_ok());
    let doubled = parse(br#"{"a":1,"b":[{"c":1,"c":2}]}"#).expect_err("a duplicate key");
    assert!(doubled.to_string().contains("duplicate key `c`"));
    assert!(parse(br#"{"a":1,"\u0061":2}"#).is_err());
}

#[test]
fn deep_nesting_and_trailing_data_are_rejected() {
    assert!(parse(b"{} x").is_err());
    assert!(parse("[".repeat(100_000).as_bytes()).is_err());
}
