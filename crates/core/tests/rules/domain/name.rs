//! Hexadecimal encoding.

use quartermaster_core::domain::name::{from_hex, hex};

#[test]
fn hex_accepts_any_case_but_only_the_exact_length() {
    assert_eq!(from_hex("00fF7a"), Some([0, 255, 0x7a]));
    for wrong in ["00ff7", "00ff7a00", "00ff+a", "00ff7g", "00f\u{e4}7"] {
        assert_eq!(from_hex::<3>(wrong), None, "{wrong}");
    }
    assert_eq!(from_hex(&hex(&[7; 32])), Some([7; 32]));
}
