//! Dictionary encoding of numbers and strings.

use quartermaster_core::codec::dictionary::{Reader, Writer};

#[test]
fn numbers_round_trip_and_overlong_ones_are_rejected() {
    let mut bytes = Vec::new();
    let numbers = [0, 1, 127, 128, 300, u64::from(u32::MAX), u64::MAX - 1, u64::MAX];
    numbers.iter().for_each(|number| Writer::new(&mut bytes, 0).number(*number));
    let mut reader = Reader::new(&bytes);
    for number in numbers {
        assert_eq!(reader.number(), Some(number));
    }
    assert!(reader.rest().is_empty());
    for hostile in [&[0xFF; 10][..], &[0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 2], &[0x80], &[]] {
        assert_eq!(Reader::new(hostile).number(), None, "{hostile:?}");
    }
}

#[test]
fn a_text_is_written_once_if_many_are_expected() {
    let texts: Vec<String> = (0..500).map(|number| format!("/var/log/{}", number % 50)).collect();
    let sizes = [0, texts.len()].map(|expected| {
        let mut bytes = Vec::new();
        let mut writer = Writer::new(&mut bytes, expected);
        texts.iter().for_each(|text| writer.coded(text.as_str().into()));
        writer.coded("".into());
        let mut reader = Reader::new(&bytes);
        for text in &texts {
            assert_eq!(reader.coded().as_deref(), Some(text.as_str()));
        }
        assert_eq!(reader.coded().as_deref(), Some(""));
        assert!(reader.rest().is_empty());
        bytes.len()
    });
    assert!(sizes[1] * 4 < sizes[0], "{sizes:?}");
}

#[test]
fn texts_that_share_a_slot_keep_their_stored_encoding() {
    let texts: Vec<String> = (0..400).map(|number| format!("web-{:03}", number * 7 % 150)).collect();
    let mut bytes = Vec::new();
    let mut writer = Writer::new(&mut bytes, 60);
    texts.iter().for_each(|text| writer.coded(text.as_str().into()));
    assert_eq!(
        (bytes.len(), crc32fast::hash(&bytes)),
        (3_047, 2_609_512_109),
        "the stored bytes changed: this needs a new format number"
    );
}

#[test]
fn more_texts_than_slots_or_numbers_are_read_back() {
    let texts: Vec<String> = (0..70_000).map(|number| format!("w{}", number * 7 % 69_000)).collect();
    let mut bytes = Vec::new();
    let mut writer = Writer::new(&mut bytes, texts.len());
    texts.iter().for_each(|text| writer.coded(text.as_str().into()));
    let mut reader = Reader::new(&bytes);
    assert!(texts.iter().all(|text| reader.coded().as_deref() == Some(text)));
}

#[test]
fn malformed_input_is_rejected() {
    for bytes in [&[2][..], &[1, 3, b'a'], &[1, 1, 0xFF], &[1, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0x7F]] {
        assert_eq!(Reader::new(bytes).coded(), None, "{bytes:?}");
    }
}
