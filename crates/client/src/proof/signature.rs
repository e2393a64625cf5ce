//! Verifies the node's part of a proof: the statement and its signature.
//!
//! This module checks that the attached node certificate has signed the statement, and that the attached CA has issued
//! that certificate. It does not decide whether to trust the CA: the caller checks that the vendor's licenses name it.

use std::time::Duration;

use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::signature::{ECDSA_P256_SHA256_ASN1, UnparsedPublicKey};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rustls::RootCertStore;
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::ParsedCertificate;

use super::error::{ProofError, malformed};
use crate::types::{SEAT_PROOF_TITLE, SeatProof, SeatStatement};

/// Verifies the signature, and returns the statement with the site of the node that signed it. A site is the hash of
/// the public key of the cluster's CA.
pub(super) fn verify(proof: &SeatProof) -> Result<(SeatStatement, String), ProofError> {
    let node = CertificateDer::from_pem_slice(proof.certificate.as_bytes()).map_err(malformed)?;
    let authority = CertificateDer::from_pem_slice(proof.authority.as_bytes()).map_err(malformed)?;
    let node = ParsedCertificate::try_from(&node).map_err(malformed)?;

    let signature = STANDARD.decode(&proof.signature).map_err(malformed)?;
    UnparsedPublicKey::new(&ECDSA_P256_SHA256_ASN1, node.subject_public_key_info())
        .verify(proof.statement.as_bytes(), &signature)
        .map_err(|_unspecified| ProofError::BadSignature)?;

    let json = proof.statement.strip_prefix(SEAT_PROOF_TITLE).ok_or_else(|| malformed("unexpected first line"))?;
    let statement: SeatStatement = serde_json::from_str(json).map_err(malformed)?;

    // Anybody can attach a CA's certificate, so check that it had certified the node at the time of the statement.
    let site = sha256(&ParsedCertificate::try_from(&authority).map_err(malformed)?.subject_public_key_info());
    let mut roots = RootCertStore::empty();
    roots.add(authority).map_err(malformed)?;
    let signed_at = UnixTime::since_unix_epoch(Duration::from_millis(statement.time_ms));
    let algorithms = rustls::crypto::aws_lc_rs::default_provider().signature_verification_algorithms.all;
    verify_server_cert_signed_by_trust_anchor(&node, &roots, &[], signed_at, algorithms)
        .map_err(|_cause| ProofError::BadSignature)?;
    Ok((statement, site))
}

/// Returns the SHA-256 hash in hex.
pub(super) fn sha256(bytes: &[u8]) -> String {
    hex::encode(digest(&SHA256, bytes))
}
