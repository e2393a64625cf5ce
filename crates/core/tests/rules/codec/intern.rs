//! String interning.

use quartermaster_core::codec::intern::interned;

#[test]
fn equal_strings_share_an_allocation() {
    let (one, other) = (interned("/var/log/nginx/access.log"), interned("/var/log/nginx/access.log"));
    assert!(std::ptr::eq(&*one, &*other));
    assert!(!interned(&"x".repeat(23)).is_heap_allocated());
    // This is several times the size of the table, so entries replace each other.
    for number in 0..3 * 4_096 {
        let text = format!("source {number}");
        assert_eq!(*interned(&text), *text);
    }
    assert_eq!(&*interned(""), "");
    assert_eq!(interned(&"x".repeat(1_000)).len(), 1_000);
}
