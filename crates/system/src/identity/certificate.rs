//! Parses a certificate to extract the peer's identity, the public key and the expiry time.
//!
//! Each node has a peer certificate, which names its cluster and its id, and an API certificate, which names its hosts.
//! Both come from the cluster's certificate authority (CA). A vendor ties a license to one cluster by the site id of
//! that CA.

use std::net::IpAddr;

use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::signature::{ECDSA_P256_SHA256_ASN1, UnparsedPublicKey};
use quartermaster_types::text::INVALID_PEM;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer as _, X509Certificate};

use super::IdentityError;
use super::tls::certificates;

/// The last label of every node's name. It is not a public domain; only nodes get names under it.
pub(super) const SUFFIX: &str = "quartermaster";
/// Prefix of an API certificate's common name. The node's id follows.
pub(super) const API_NAME: &str = "Quartermaster API of node ";

/// The identity of a node, as stated in its certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerName {
    /// The cluster's id.
    pub cluster: String,
    /// The node's id.
    pub node: u64,
}

impl PeerName {
    /// Returns the DNS name that identifies the node: `node-7.<cluster id>.quartermaster`.
    #[must_use]
    pub fn dns(&self) -> String {
        format!("node-{}.{}.{SUFFIX}", self.node, self.cluster)
    }

    fn parse(dns: &str) -> Option<Self> {
        let (node, rest) = dns.strip_prefix("node-")?.split_once('.')?;
        let cluster = rest.strip_suffix(SUFFIX)?.strip_suffix('.')?;
        let name = Self { cluster: cluster.to_owned(), node: node.parse().ok()? };
        // Accept only the canonical form: no leading zeros, no sign.
        (name.dns() == dns && !cluster.is_empty()).then_some(name)
    }
}

fn parse(der: &[u8]) -> Result<X509Certificate<'_>, IdentityError> {
    let (_, certificate) =
        X509Certificate::from_der(der).map_err(|error| IdentityError::unusable("certificate", error))?;
    Ok(certificate)
}

/// Returns the node named in a DER certificate. This does not verify the signature, which is left to TLS.
///
/// # Errors
/// Fails if it is not a certificate, or does not name exactly one node.
pub fn peer_name(der: &[u8]) -> Result<PeerName, IdentityError> {
    let certificate = parse(der)?;
    let names = certificate
        .subject_alternative_name()
        .map_err(|error| IdentityError::unusable("certificate", error))?
        .map_or_default(|extension| extension.value.general_names.as_slice());

    let mut peers = names.iter().filter_map(|name| match name {
        GeneralName::DNSName(dns) => PeerName::parse(dns),
        _ => None,
    });
    match (peers.next(), peers.next()) {
        (Some(peer), None) => Ok(peer),
        (None, _) => Err(IdentityError::unusable("certificate", "it does not identify a node")),
        (Some(_), Some(_)) => Err(IdentityError::unusable("certificate", "it identifies more than one node")),
    }
}

/// Returns the public key of a DER certificate. For ECDSA, this is an uncompressed point.
pub(super) fn public_key(der: &[u8]) -> Result<Vec<u8>, IdentityError> {
    Ok(parse(der)?.public_key().subject_public_key.data.to_vec())
}

/// Returns the site id of the first CA certificate in `pem`: the SHA-256 of its DER `SubjectPublicKeyInfo`.
///
/// # Errors
/// Fails if there is no certificate or it is not a CA certificate.
pub fn site(pem: &str) -> Result<[u8; 32], IdentityError> {
    site_of(&first_certificate(pem)?)
}

/// Returns the [`site`] of every CA in `pem`. Other certificates are skipped.
///
/// # Errors
/// Fails if `pem` is invalid.
pub fn sites(pem: &str) -> Result<Vec<[u8; 32]>, IdentityError> {
    Ok(certificates(pem)?.iter().filter_map(|der| site_of(der).ok()).collect())
}

fn site_of(der: &[u8]) -> Result<[u8; 32], IdentityError> {
    let certificate = parse(der)?;
    if !certificate.is_ca() {
        return Err(IdentityError::unusable("certificate", "it is not a CA certificate"));
    }
    let hash = digest(&SHA256, certificate.public_key().raw);
    Ok(std::array::from_fn(|at| hash.as_ref()[at]))
}

/// Returns the CA in `authorities` that issued a certificate. All are PEM-encoded. The CAs share a name, so the issuer
/// is identified by the signature.
pub(super) fn issuer(certificate: &str, authorities: &str) -> Option<String> {
    let der = first_certificate(certificate).ok()?;
    let issued = parse(&der).ok()?;
    let has_signed = |pem: &&str| {
        first_certificate(pem).and_then(|der| public_key(&der)).is_ok_and(|key| {
            let key = UnparsedPublicKey::new(&ECDSA_P256_SHA256_ASN1, key);
            key.verify(issued.tbs_certificate.as_ref(), &issued.signature_value.data).is_ok()
        })
    };
    authorities.split_inclusive("-----END CERTIFICATE-----").find(has_signed).map(|pem| format!("{}\n", pem.trim()))
}

/// Returns the host names and addresses of the first certificate in `pem`.
///
/// # Errors
/// Fails if `pem` contains no certificate.
pub fn hosts(pem: &str) -> Result<Vec<String>, IdentityError> {
    hosts_of(&parse(&first_certificate(pem)?)?)
}

/// Returns the node id and the hosts of a DER certificate, or `None` if it is not a node's API certificate.
#[must_use]
pub fn api_names(der: &[u8]) -> Option<(u64, Vec<String>)> {
    let certificate = parse(der).ok()?;
    let common_name = certificate.subject().iter_common_name().next()?.as_str().ok()?;
    let node = common_name.strip_prefix(API_NAME)?.parse().ok()?;
    Some((node, hosts_of(&certificate).ok()?))
}

fn hosts_of(certificate: &X509Certificate<'_>) -> Result<Vec<String>, IdentityError> {
    let names =
        certificate.subject_alternative_name().map_err(|error| IdentityError::unusable("certificate", error))?;

    let host = |name: &GeneralName<'_>| match name {
        GeneralName::DNSName(host) => Some((*host).to_owned()),
        GeneralName::IPAddress(bytes) => match bytes.len() {
            4 => <[u8; 4]>::try_from(*bytes).ok().map(|bytes| IpAddr::from(bytes).to_string()),
            _ => <[u8; 16]>::try_from(*bytes).ok().map(|bytes| IpAddr::from(bytes).to_string()),
        },
        _other => None,
    };
    Ok(names.into_iter().flat_map(|names| &names.value.general_names).filter_map(host).collect())
}

/// Returns true if the CA in `new` is older than the one in use, rather than its successor. Both arguments are PEM
/// certificate lists, with the newest CA first.
///
/// # Errors
/// Fails if one of them has no certificate.
pub fn is_older_authority(new: &str, in_use: &str) -> Result<bool, IdentityError> {
    let new_ca = first_certificate(new)?;
    let current_ca = first_certificate(in_use)?;
    // A successor's file still lists the CA that it replaces. Otherwise, only the start dates can tell.
    if certificates(new)?.contains(&current_ca) {
        return Ok(false);
    }

    let valid_from = |der| Ok::<_, IdentityError>(parse(der)?.validity().not_before.timestamp());
    Ok(valid_from(&new_ca)? <= valid_from(&current_ca)?)
}

/// Returns the expiry of the first certificate in `pem`, in Unix seconds.
///
/// # Errors
/// Fails if `pem` contains no certificate.
pub fn expires(pem: &str) -> Result<i64, IdentityError> {
    let der = first_certificate(pem)?;
    Ok(parse(&der)?.validity().not_after.timestamp())
}

/// Checks that the first certificate in `pem` is valid at the given time, in seconds since the Unix epoch.
///
/// # Errors
/// Fails if the certificate has expired or is not valid yet.
pub fn check_dates(pem: &str, at: u64) -> Result<(), IdentityError> {
    let dates = first_certificate(pem).and_then(|der| Ok(parse(&der)?.validity().clone()))?;
    let first = dates.not_before.timestamp();
    let last = dates.not_after.timestamp();
    let day = |seconds| chrono::DateTime::from_timestamp(seconds, 0).unwrap_or_default().date_naive();
    match i64::try_from(at).unwrap_or(i64::MAX) {
        at if at < first => Err(IdentityError::NotYetValid(day(first))),
        at if at > last => Err(IdentityError::Expired(day(last))),
        _valid => Ok(()),
    }
}

/// Returns the first certificate in `pem`.
pub(crate) fn first_certificate(pem: &str) -> Result<CertificateDer<'static>, IdentityError> {
    CertificateDer::from_pem_slice(pem.as_bytes())
        .map_err(|_may_quote_secret| IdentityError::unusable("certificate", INVALID_PEM))
}

/// Returns the common name of the subject of the first certificate in `pem`.
pub(super) fn common_name(pem: &str) -> Result<String, IdentityError> {
    let der = first_certificate(pem)?;
    let certificate = parse(&der)?;
    let name = certificate.subject().iter_common_name().next().and_then(|name| name.as_str().ok());
    name.map(str::to_owned).ok_or_else(|| IdentityError::unusable("certificate", "it has no common name"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_canonical_node_names_are_parsed() {
        let name = PeerName { cluster: "c-1".to_owned(), node: 7 };
        assert_eq!(PeerName::parse(&name.dns()), Some(name));
        for other in [
            "node-07.c-1.quartermaster",
            "node-+7.c-1.quartermaster",
            "node-7.quartermaster",
            "node-7..quartermaster",
            "node-7.c-1.quartermaster.",
            "node-7.c-1.example",
            "node-.c-1.quartermaster",
            "other.c-1.quartermaster",
        ] {
            assert_eq!(PeerName::parse(other), None, "{other}");
        }
    }

    #[test]
    fn invalid_certificate_bytes_are_rejected() {
        assert!(peer_name(&[]).is_err());
        assert!(peer_name(&[0x30, 0x82, 0xff, 0xff, 1, 2, 3]).is_err());
        assert!(expires("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n").is_err());
    }
}
