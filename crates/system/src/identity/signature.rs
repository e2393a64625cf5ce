//! Messages that a node signs with its own key. Anyone who has the CA's certificate can check them without the cluster.
//! A node cannot sign with a license issuer's key, because issuers never share their private keys.

use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_ASN1, ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair, UnparsedPublicKey};
use parking_lot::Mutex;
use quartermaster_types::text::INVALID_PEM;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier as _;
use rustls::crypto::aws_lc_rs as provider;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{PrivateKeyDer, ServerName, UnixTime};

use super::certificate::{PeerName, check_dates, first_certificate, issuer, peer_name, public_key, site};
use super::tls::roots;
use super::{IdentityError, NodeIdentity};

/// A node's key, for signing only.
pub struct Signer {
    key: EcdsaKeyPair,
    certificate: String,
    authority: Option<String>,
}

impl std::fmt::Debug for Signer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Signer(…)")
    }
}

impl Signer {
    /// Returns the signer of a node. It uses the key of the certificate that the node presents to its peers.
    ///
    /// # Errors
    /// Fails if the key is not an ECDSA P-256 key, the type that all node identities use.
    pub fn new(identity: &NodeIdentity) -> Result<Signer, IdentityError> {
        let unusable = |error: &dyn std::fmt::Display| IdentityError::unusable("node's key", error);
        let key = PrivateKeyDer::from_pem_slice(identity.node.key.reveal().as_bytes())
            .map_err(|_may_quote_secret| unusable(&INVALID_PEM))?;
        let key = EcdsaKeyPair::from_private_key_der(&ECDSA_P256_SHA256_ASN1_SIGNING, key.secret_der());
        let certificate = identity.node.certificate.clone();
        Ok(Signer {
            key: key.map_err(|error| unusable(&error))?,
            authority: issuer(&certificate, &identity.ca),
            certificate,
        })
    }

    /// Signs these bytes.
    ///
    /// # Errors
    /// Fails if the system cannot provide random numbers.
    pub fn sign(&self, message: &[u8]) -> Result<Vec<u8>, IdentityError> {
        let signature = self.key.sign(&SystemRandom::new(), message);
        Ok(signature.map_err(|error| IdentityError::unusable("node's key", error))?.as_ref().to_vec())
    }

    /// Returns the PEM certificate that verifies this signer's signatures.
    #[must_use]
    pub fn certificate(&self) -> &str {
        &self.certificate
    }

    /// Returns the PEM certificate of the CA that issued this signer's certificate. The node may also trust other CAs,
    /// including unrelated ones.
    #[must_use]
    pub fn authority(&self) -> Option<&str> {
        self.authority.as_deref()
    }
}

/// A node's signer, which changes when its certificate is renewed. Clones share it.
#[derive(Debug, Clone)]
pub struct CurrentSigner(Arc<Mutex<Arc<Signer>>>);

impl CurrentSigner {
    /// Wraps the initial signer.
    #[must_use]
    pub fn new(signer: Arc<Signer>) -> CurrentSigner {
        CurrentSigner(Arc::new(Mutex::new(signer)))
    }

    /// Uses this signer from now on.
    pub fn replace(&self, signer: Signer) {
        *self.0.lock() = Arc::new(signer);
    }

    /// Returns the site id that vendors bind licenses to.
    #[must_use]
    pub fn site(&self) -> Option<[u8; 32]> {
        site(self.0.lock().authority()?).ok()
    }

    /// Returns the expiry of the CA that has issued the node's certificate, in Unix seconds.
    #[must_use]
    pub fn authority_end(&self) -> Option<i64> {
        super::expires(self.0.lock().authority()?).ok()
    }

    /// Returns the signer for statements dated at the given time, in seconds since the Unix epoch.
    ///
    /// # Errors
    /// Fails if the signer's certificate is not valid at that time, because the statements would never verify.
    pub fn at(&self, seconds: u64) -> Result<Arc<Signer>, IdentityError> {
        let signer = Arc::clone(&self.0.lock());
        check_dates(signer.certificate(), seconds).map_err(|error| IdentityError::CannotSign(Box::new(error)))?;
        Ok(signer)
    }
}

/// Checks that a node of the authority's cluster signed `message`, with a certificate that was valid at the time `at`
/// (seconds since the Unix epoch). Returns the node that signed it.
///
/// # Errors
/// Fails if the authority did not issue the certificate, the certificate was not valid at that time, or its key did not
/// sign `message`.
pub fn verify_by_node(
    authority: &str,
    certificate: &str,
    message: &[u8],
    signature: &[u8],
    at: u64,
) -> Result<PeerName, IdentityError> {
    let unusable = |error: &dyn std::fmt::Display| IdentityError::unusable("certificate", error);
    let node = first_certificate(certificate)?;
    let name = peer_name(&node)?;

    let verifier = WebPkiServerVerifier::builder_with_provider(
        Arc::new(roots(authority)?),
        Arc::new(provider::default_provider()),
    )
    .build()
    .map_err(|error| IdentityError::unusable("authority", error))?;
    let dns = ServerName::try_from(name.dns()).map_err(|error| unusable(&error))?;
    let then = UnixTime::since_unix_epoch(Duration::from_secs(at));
    verifier.verify_server_cert(&node, &[], &dns, &[], then).map_err(|error| unusable(&error))?;

    verify_signature(certificate, message, signature).map(|()| name)
}

/// Checks that the key of a certificate signed `message`, regardless of who issued that certificate.
///
/// # Errors
/// Fails if the signature is invalid.
pub fn verify_signature(certificate: &str, message: &[u8], signature: &[u8]) -> Result<(), IdentityError> {
    UnparsedPublicKey::new(&ECDSA_P256_SHA256_ASN1, public_key(&first_certificate(certificate)?)?)
        .verify(message, signature)
        .map_err(|_unspecified| {
            IdentityError::unusable("signature", "it does not match the node's key and the signed data")
        })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::{ClusterCa, NodeIdentity};

    fn node(ca: &ClusterCa) -> NodeIdentity {
        NodeIdentity {
            ca: ca.certificate().to_owned(),
            node: ca.issue_node(3).expect("a node's certificate"),
            api: ca.issue_api(3, &["localhost".to_owned()]).expect("an API certificate"),
        }
    }

    #[test]
    fn a_statement_is_checked_with_the_authority_s_certificate_alone() {
        let ca = ClusterCa::create("c-1").expect("an authority");
        let signer = Signer::new(&node(&ca)).expect("a signer");
        let now = u64::try_from(crate::identity::wall_clock().timestamp()).expect("after 1970");
        let signature = signer.sign(b"seat 7 until noon").expect("a signature");
        let check = |authority: &str, message: &[u8], signature: &[u8], at| {
            verify_by_node(authority, signer.certificate(), message, signature, at)
        };
        let name = check(ca.certificate(), b"seat 7 until noon", &signature, now).expect("a valid signature");
        assert_eq!((name.cluster.as_str(), name.node), ("c-1", 3));
        assert!(check(ca.certificate(), b"seat 7 until midnight", &signature, now).is_err());
        assert!(check(ca.certificate(), b"seat 7 until noon", &signature[1..], now).is_err());
        assert!(check(ca.certificate(), b"seat 7 until noon", &signature, 0).is_err(), "not good in 1970");
        let other = ClusterCa::create("c-1").expect("another authority of the same name");
        assert!(check(other.certificate(), b"seat 7 until noon", &signature, now).is_err());
    }

    #[test]
    fn the_site_is_that_of_the_node_s_own_issuer_whatever_else_it_trusts() {
        let (own, foreign) = (ClusterCa::create("c-1").expect("a CA"), ClusterCa::create("c-1").expect("a CA"));
        let identity = NodeIdentity { ca: [foreign.certificate(), own.certificate()].concat(), ..node(&own) };
        let signer = CurrentSigner::new(Arc::new(Signer::new(&identity).expect("a signer")));
        assert_eq!(signer.site(), Some(site(own.certificate()).expect("a site")));
        assert_ne!(signer.site(), site(foreign.certificate()).ok());
        assert!(site(&identity.node.certificate).is_err());
    }

    #[test]
    fn an_api_certificate_signs_no_statements() {
        let ca = ClusterCa::create("c-1").expect("an authority");
        let mut mixed = node(&ca);
        mixed.node = mixed.api.clone();
        let signer = Signer::new(&mixed).expect("a signer");
        let signature = signer.sign(b"seat").expect("a signature");
        let now = u64::try_from(crate::identity::wall_clock().timestamp()).expect("after 1970");
        assert!(verify_by_node(ca.certificate(), signer.certificate(), b"seat", &signature, now).is_err());
    }
}
