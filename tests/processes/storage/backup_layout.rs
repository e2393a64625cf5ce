//! What `backup save` of version 0.6 requires of a newer cluster's backup before it keeps the file.
//!
//! That command is released, so these checks must never be relaxed. They use none of the code that writes a backup.

use std::fs;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quartermaster_core::codec::sha256::sha256;
use quartermaster_system::identity::verify_signature;
use serde::{Deserialize, Serialize};

use crate::harness::Cluster;

const BLOCK: usize = 512;

/// The fields of `backup.json`, with their types in version 0.6.
#[derive(Deserialize)]
#[expect(dead_code, reason = "the fields only have to be parsed")]
struct Head {
    format: u32,
    cluster_id: String,
    cluster: String,
    node: u64,
    version: String,
    rules: u32,
    seq: u64,
    digest: String,
    time: String,
    made: u64,
    bytes: usize,
    counts: Counts,
}

#[derive(Deserialize)]
#[expect(dead_code, reason = "the fields only have to be parsed")]
struct Counts {
    licenses: u64,
    pools: u64,
    slaves: u64,
    users: u64,
    seats: u64,
}

#[derive(Serialize)]
struct Listed<'a> {
    name: &'a str,
    bytes: usize,
    sha256: String,
}

#[derive(Serialize, Deserialize)]
struct Signature {
    signature: String,
    certificate: String,
}

fn pretty(value: &impl Serialize) -> Vec<u8> {
    (serde_json::to_string_pretty(value).expect("JSON") + "\n").into_bytes()
}

fn entries(backup: &[u8]) -> Vec<(String, &[u8])> {
    let mut archive = tar::Archive::new(backup);
    let entries = archive.entries().expect("an archive").map(|entry| {
        let entry = entry.expect("an entry");
        let name = String::from_utf8(entry.path_bytes().into_owned()).expect("a name");
        (name, &backup[entry.raw_file_position() as usize..][..entry.size() as usize])
    });
    entries.collect()
}

/// Returns the only archive of these entries that version 0.6 accepts.
fn archive(entries: &[(String, &[u8])], made: u64) -> Vec<u8> {
    let mut archive = Vec::new();
    for (name, content) in entries {
        let size = format!("{:011o}", content.len());
        let time = format!("{made:011o}");
        let fields = [(0, &**name), (100, "0000600"), (124, &size), (136, &time), (148, "        0"), (257, "ustar  ")];

        let mut header = [0_u8; BLOCK];
        for (at, text) in fields {
            header[at..at + text.len()].copy_from_slice(text.as_bytes());
        }
        let checksum: u32 = header.iter().map(|byte| u32::from(*byte)).sum();
        header[148..156].copy_from_slice(format!("{checksum:07o}\0").as_bytes());

        archive.extend_from_slice(&header);
        archive.extend_from_slice(content);
        archive.resize(archive.len().next_multiple_of(BLOCK), 0);
    }
    archive.extend([0; 2 * BLOCK]);
    archive
}

/// Checks everything that version 0.6 checks before it tries to load the state.
fn check(backup: &[u8]) -> Head {
    let entries = entries(backup);
    let [first, state @ .., files, last] = &entries[..] else { panic!("too few entries") };
    assert_eq!([&first.0, &files.0, &last.0], ["backup.json", "files.json", "signature.json"]);

    let head: Head = serde_json::from_slice(first.1).expect("the fields of version 0.6");
    assert_eq!(head.format, 1);
    assert!(first.1.len() <= 1 << 20);
    assert!(archive(&entries, head.made) == backup, "the headers, the padding or the end marker have changed");

    for (name, _) in state {
        assert!(name.strip_prefix("state/").is_some_and(|file| !file.contains('/')), "{name}");
    }
    assert!(state.iter().map(|(_, content)| content.len()).sum::<usize>() <= head.bytes);

    let listed: Vec<Listed<'_>> = std::iter::once(first)
        .chain(state)
        .map(|(name, content)| Listed { name, bytes: content.len(), sha256: hex::encode(sha256(&[content])) })
        .collect();
    assert!(pretty(&listed) == files.1, "the layout of files.json has changed");

    let signature: Signature = serde_json::from_slice(last.1).expect("a signature");
    assert!(pretty(&signature) == last.1, "the layout of signature.json has changed");
    let signed = [b"quartermaster: a backup\n", files.1].concat();
    let bytes = STANDARD.decode(&signature.signature).expect("Base64");
    verify_signature(&signature.certificate, &signed, &bytes).expect("a valid signature");
    head
}

#[test]
fn a_new_backup_has_the_layout_that_version_0_6_keeps() {
    // A release has written this file, so it shows that the checks themselves are right.
    check(include_bytes!("../../golden/rules-5.backup"));

    let mut cluster = Cluster::licensed(1);
    cluster.report("S1", 1);
    cluster.run("backup save new.backup").succeeds();
    let head = check(&fs::read(cluster.path("new.backup")).expect("the backup"));

    // Otherwise, version 0.6 would take a state that it cannot load for a damaged one.
    assert!(head.rules > 10);
}
