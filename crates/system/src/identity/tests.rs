//! Tests of certificates, tickets and identity files, including that secrets stay hidden.

use std::assert_matches;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use crate::identity::*;

fn ca() -> ClusterCa {
    ClusterCa::create("0198-cluster").expect("an authority")
}

fn identity(ca: &ClusterCa, node: u64) -> NodeIdentity {
    NodeIdentity {
        ca: ca.certificate().to_owned(),
        node: ca.issue_node(node).expect("a node's certificate"),
        api: ca.issue_api(node, &["localhost".to_owned(), "127.0.0.1".to_owned()]).expect("an API certificate"),
    }
}

fn mode(path: &Path) -> u32 {
    std::fs::metadata(path).expect("the file").permissions().mode() & 0o777
}

#[test]
fn a_node_s_certificate_names_its_cluster_and_its_id() {
    let identity = identity(&ca(), 7);
    assert_eq!(identity.name().expect("a name"), PeerName { cluster: "0198-cluster".to_owned(), node: 7 });
}

#[test]
fn certificates_end_with_their_ca_unless_a_shorter_lifetime_is_set() {
    const DAY: u64 = 86_400;
    let issue = |days: Option<u64>| {
        let ca = ca().with_valid_for(days.map(|days| std::time::Duration::from_secs(days * DAY)));
        let NodeIdentity { ca, node, api } = identity(&ca, 7);
        (expires(&ca).expect("an end"), [node.certificate, api.certificate])
    };

    for days in [None, Some(8_000), Some(u64::MAX / DAY)] {
        let (ca_end, certificates) = issue(days);
        assert_eq!(certificates.map(|pem| expires(&pem).expect("an end")), [ca_end; 2]);
    }

    // The lifetime includes the first and the last second.
    for pem in issue(Some(825)).1 {
        let last = expires(&pem).expect("an end").unsigned_abs();
        let is_valid = |seconds| check_dates(&pem, seconds).is_ok();
        assert!(is_valid(last - 825 * DAY + 1) && !is_valid(last - 825 * DAY));
        assert!(is_valid(wall_clock().timestamp().unsigned_abs() - DAY));
    }
}

#[test]
fn an_api_certificate_cannot_identify_a_peer() {
    let ca = ca();
    let api = identity(&ca, 7).api;
    let der = certificate::first_certificate(&api.certificate).expect("a certificate");
    assert!(peer_name(&der).is_err());
    for host in ["node-1.0198-cluster.quartermaster", "Node-1.0198-cluster.QUARTERMASTER.", "quartermaster", ""] {
        assert_matches!(ca.issue_api(7, &[host.to_owned()]), Err(IdentityError::Host(_)), "{host}");
    }
    assert!(ca.issue_api(7, &[]).is_err());
}

#[test]
fn the_ca_round_trips_and_is_never_overwritten() {
    let dir = tempfile::tempdir().expect("a directory");
    let operator = dir.path().join("operator");
    let first = ca();
    first.write(&operator).expect("written");
    assert_eq!(mode(&operator.join("ca-key.pem")), 0o600);
    assert_matches!(ca().write(&operator), Err(IdentityError::File { .. }));

    let again = ClusterCa::load(&operator).expect("loaded");
    assert_eq!(again.cluster(), "0198-cluster");
    assert_eq!(again.certificate(), first.certificate());
    let mixed = NodeIdentity { ca: first.certificate().to_owned(), ..identity(&again, 2) };
    peer_server(&mixed).expect("what the loaded authority issues is usable");
    peer_client(&mixed).expect("what the loaded authority issues is usable");
}

#[test]
fn a_new_authority_and_the_old_one_are_trusted_until_that_is_forgotten() {
    let dir = tempfile::tempdir().expect("a directory");
    let old = ca();
    let new = old.successor().expect("a new authority");
    new.write(dir.path()).expect("written");
    let mut new = ClusterCa::load(dir.path()).expect("loaded");
    assert_eq!(new.cluster(), old.cluster());
    let signed = |by: &ClusterCa| {
        let identity = identity(by, 4);
        let signature = Signer::new(&identity).expect("a signer").sign(b"text").expect("a signature");
        (identity.node.certificate, signature)
    };
    let (from_old, from_new) = (signed(&old), signed(&new));
    let now = u64::try_from(crate::identity::wall_clock().timestamp()).expect("after 1970");
    let trusts = |ca: &str, signed: &(String, Vec<u8>)| verify_by_node(ca, &signed.0, b"text", &signed.1, now).is_ok();
    assert!(trusts(new.certificate(), &from_old) && trusts(new.certificate(), &from_new));
    assert!(!trusts(old.certificate(), &from_new));

    new.forget_old(dir.path()).expect("written");
    let new = ClusterCa::load(dir.path()).expect("loaded");
    assert!(!trusts(new.certificate(), &from_old) && trusts(new.certificate(), &from_new));
    assert!(trusts(new.certificate(), &signed(&new)));
}

#[test]
fn an_identity_round_trips_and_its_files_are_private() {
    let dir = tempfile::tempdir().expect("a directory");
    let home = dir.path().join("identity");
    let identity = identity(&ca(), 3);
    identity.write(&home).expect("written");
    identity.write(&home).expect("replaced");
    assert_eq!(NodeIdentity::load(&home).expect("loaded"), identity);
    for file in ["node-key.pem", "api-key.pem"] {
        assert_eq!(mode(&home.join(file)), 0o600, "{file}");
    }
    api_server(&identity.api).expect("a usable API certificate");
}

#[test]
fn a_ticket_round_trips_and_hides_its_secrets() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("ticket.toml");
    let member = TicketMember {
        id: 1,
        name: "n1".to_owned(),
        peer: "127.0.0.1:8090".to_owned(),
        api: "https://127.0.0.1:8089".to_owned(),
    };
    let ticket = Ticket {
        cluster: "0198-cluster".to_owned(),
        node: 4,
        secret: Secret::new("very secret".to_owned()),
        members: vec![member],
        identity: identity(&ca(), 4),
    };
    ticket.write(&path).expect("written");
    assert_eq!(mode(&path), 0o600);
    assert_eq!(Ticket::read(&path).expect("read"), ticket);
    let debug = format!("{ticket:?}");
    assert!(!debug.contains("very secret") && !debug.contains("PRIVATE KEY"), "{debug}");
}

#[test]
fn an_invalid_ticket_is_rejected_without_quoting_it() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("ticket.toml");
    let ca = ca();
    let ticket = Ticket {
        cluster: "0198-cluster".to_owned(),
        node: 5,
        secret: Secret::new("very secret".to_owned()),
        members: Vec::new(),
        identity: identity(&ca, 4),
    };
    ticket.write(&path).expect("written");
    assert_matches!(Ticket::read(&path), Err(IdentityError::Ticket(_)), "a certificate of another node");
    std::fs::write(&path, "secret = very secret\n").expect("written");
    let error = Ticket::read(&path).expect_err("no ticket").to_string();
    assert!(!error.contains("very secret"), "{error}");
}
