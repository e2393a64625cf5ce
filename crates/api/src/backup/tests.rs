//! Tests for intact, modified, truncated and invalid backups.

use std::fs;
use std::io::Read as _;
use std::path::Path;

use quartermaster_system::identity::{ClusterCa, NodeIdentity, Signer};

use super::*;

const CLUSTER: &str = "c-1";

fn head() -> Head {
    Head::new(&State { cluster_id: CLUSTER.into(), ..State::default() }, 3).at(7, &[0; 32])
}

fn signer(ca: &ClusterCa) -> Signer {
    let identity = NodeIdentity {
        ca: ca.certificate().to_owned(),
        node: ca.issue_node(3).expect("a certificate"),
        api: ca.issue_api(3, &["localhost".to_owned()]).expect("a certificate"),
    };
    Signer::new(&identity).expect("a signer")
}

/// A backup of a directory with two small files and an empty one.
fn backup(dir: &Path, ca: &ClusterCa) -> Vec<u8> {
    let state = dir.join("from");
    fs::create_dir(&state).expect("made");
    for (name, text) in [("CURRENT", "MANIFEST-1\n"), ("000001.sst", "rows"), ("empty", "")] {
        fs::write(state.join(name), text).expect("written");
    }
    let mut file = Vec::new();
    write(&head(), &state, &signer(ca), &mut file).expect("written");
    file
}

#[test]
fn a_backup_is_read_back_byte_for_byte_and_names_its_signer() {
    let dir = tempfile::tempdir().expect("a directory");
    let ca = ClusterCa::create(CLUSTER).expect("a CA");
    let file = backup(dir.path(), &ca);
    assert_eq!(super::head(&*file).expect("a backup").seq, 7);
    let to = dir.path().join("to");
    let mut seen = (0, 0);
    let contents = unpack(&*file, &to, Some(ca.certificate()), |done, all| seen = (done, all)).expect("good");
    assert_eq!(contents.signer.map(|node| (node.cluster, node.node)), Some((CLUSTER.to_owned(), 3)));
    assert_eq!((contents.head.bytes, seen), (15, (15, 15)));
    assert_eq!(fs::read_to_string(to.join("000001.sst")).expect("there"), "rows");

    let other = ClusterCa::create(CLUSTER).expect("another CA of the same name");
    let error = unpack(&*file, &dir.path().join("other"), Some(other.certificate()), |_, _| {});
    assert!(error.expect_err("not its CA").to_string().contains("a certificate from this CA"));
    assert!(unpack(&*file, &dir.path().join("none"), None, |_, _| {}).expect("good").signer.is_none());
}

#[test]
fn any_modified_byte_or_truncation_is_detected() {
    let dir = tempfile::tempdir().expect("a directory");
    let ca = ClusterCa::create(CLUSTER).expect("a CA");
    let file = backup(dir.path(), &ca);
    let is_exact = |bytes: &[u8]| {
        let to = dir.path().join("to");
        let read = unpack(bytes, &to, Some(ca.certificate()), |_, _| {});
        fs::remove_dir_all(&to).expect("removed");
        read.ok().map(|contents| contents.is_exact)
    };
    assert_eq!(is_exact(&file), Some(true));
    // The last digit of the certificate's base64 has bits that mean nothing.
    for at in (0..file.len()).step_by(7).filter(|at| file.get(at + 1) != Some(&b'=')) {
        let mut changed = file.clone();
        changed[at] ^= 1;
        assert_ne!(is_exact(&changed), Some(true), "byte {at}");
    }
    for cut in (0..file.len()).step_by(97) {
        assert_ne!(is_exact(&file[..cut]), Some(true), "cut at {cut}");
    }
    assert_eq!(is_exact(&file[..file.len() - 1_024]), Some(false), "its files are whole");
    assert_eq!(is_exact(&file.repeat(2)), Some(false));
}

#[test]
fn an_oversized_entry_is_refused_before_it_is_read() {
    let dir = tempfile::tempdir().expect("a directory");
    let ca = ClusterCa::create(CLUSTER).expect("a CA");
    let file = backup(dir.path(), &ca);
    for (nth, (before, name, kind, why)) in [
        (0, "././@LongLink", EntryType::GNULongName, "not a backup"),
        (0, HEAD, EntryType::Regular, "damaged"),
        (1_024, "pax", EntryType::XHeader, "damaged"),
        (1_024, "state/1.sst", EntryType::Regular, "larger than its header declares"),
        (1_024, FILES, EntryType::Regular, "was modified"),
        (1_024, "\x1b[2J", EntryType::Regular, "\\u{1b}[2J"),
    ]
    .into_iter()
    .enumerate()
    {
        let mut header = header(name, 3 << 30, 0).expect("a header");
        let mut content = &b"unread"[..];
        header.set_entry_type(kind);
        header.set_cksum();
        let source = file[..before].chain(&header.as_bytes()[..]).chain(&mut content);
        let error = unpack(source, &dir.path().join(nth.to_string()), None, |_, _| {}).expect_err(name).to_string();
        assert!(error.contains(why) && content == b"unread", "{name:?}: {error}");
    }
}

#[test]
fn the_list_of_files_may_have_any_length() {
    let dir = tempfile::tempdir().expect("a directory");
    let ca = ClusterCa::create(CLUSTER).expect("a CA");
    let from = dir.path().join("from");
    let to = dir.path().join("to");
    let mut file = Vec::new();
    fs::create_dir(&from).expect("made");
    // JSON takes six bytes for each of these characters, so fewer files make a long list.
    for number in 0..27_000 {
        fs::write(from.join(format!("{}{number}", "\x01".repeat(88))), "").expect("written");
    }
    write(&head(), &from, &signer(&ca), &mut file).expect("written");
    let mut archive = tar::Archive::new(&*file);
    let list = archive.entries().expect("an archive").flatten().find(|entry| entry.path_bytes() == FILES.as_bytes());
    assert!(list.expect("a list").size() > 16 << 20);
    assert!(unpack(&*file, &to, Some(ca.certificate()), |_, _| {}).expect("good").is_exact);
    assert_eq!(fs::read_dir(to).expect("there").count(), 27_000);
}

#[test]
fn a_backup_signed_with_an_expired_certificate_is_rejected() {
    let dir = tempfile::tempdir().expect("a directory");
    let ca = ClusterCa::create(CLUSTER).expect("a CA");
    let late = Head { made: head().made + 21 * 365 * 86_400, ..head() };
    let mut file = Vec::new();
    write(&late, dir.path(), &signer(&ca), &mut file).expect("written");
    let error = unpack(&*file, &dir.path().join("to"), None, |_, _| {}).expect_err("it cannot be restored");
    assert!(error.to_string().contains("certificate expired on"), "{error}");
}

#[test]
fn other_files_are_refused_and_nothing_is_written_elsewhere() {
    let dir = tempfile::tempdir().expect("a directory");
    for (number, text) in [&b""[..], b"PK\x03\x04", b"quartermaster", &[0; 2_048]].into_iter().enumerate() {
        assert!(super::head(text).is_err(), "{text:?}");
        assert!(unpack(text, &dir.path().join(number.to_string()), None, |_, _| {}).is_err(), "{text:?}");
    }
    for name in ["state/../../evil", "/evil", "state/a/b", "evil", "state/"] {
        let mut archive = tar::Builder::new(Vec::new());
        let text = serde_json::to_vec(&head()).expect("JSON");
        for (name, text) in [(HEAD, &text[..]), (name, b"evil")] {
            let mut header = tar::Header::new_gnu();
            header.set_size(text.len() as u64);
            let bytes = &mut header.as_old_mut().name;
            bytes[..name.len()].copy_from_slice(name.as_bytes());
            header.set_cksum();
            archive.append(&header, text).expect("written");
        }
        let file = archive.into_inner().expect("written");
        let refused = unpack(&*file, &dir.path().join("to"), None, |_, _| {}).expect_err("refused").to_string();
        assert!(refused.contains("unexpected entry"), "{name}: {refused}");
        fs::remove_dir_all(dir.path().join("to")).expect("removed");
        assert!(!dir.path().join("evil").exists());
    }
}
