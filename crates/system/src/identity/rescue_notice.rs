//! A *rescue notice* states that a cluster was given up, and that one rescued from it has taken its place.
//!
//! It makes the old cluster's nodes stop, so it is signed with the key of the cluster's certificate authority (CA),
//! which no node has.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quartermaster_core::codec;
use serde::{Deserialize, Serialize};

use super::IdentityError;
use super::authority::{ClusterCa, verify_by_authority};

/// The format version of the signed bytes.
const SIGNED_FORMAT: u8 = 1;
/// Prefix of the signed bytes, so that nothing else that the CA signs can be mistaken for a notice.
const PURPOSE: &str = "quartermaster: rescue a cluster";

/// A signed notice of a rescue. It is sent to peers, so its fields cannot change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RescueNotice {
    /// The id of the cluster that was given up.
    pub old_cluster: String,
    /// The id of the rescued cluster.
    pub new_cluster: String,
    /// The authority's signature in Base64.
    signature: String,
}

impl RescueNotice {
    /// Creates and signs a notice.
    ///
    /// # Errors
    /// Fails if the authority's key cannot sign.
    pub fn sign(authority: &ClusterCa, old_cluster: &str, new_cluster: &str) -> Result<RescueNotice, IdentityError> {
        let signature = STANDARD.encode(authority.sign(&signed_bytes(old_cluster, new_cluster))?);
        Ok(RescueNotice { old_cluster: old_cluster.to_owned(), new_cluster: new_cluster.to_owned(), signature })
    }

    /// Checks that one of the `authorities` (certificates as PEM) signed the notice.
    ///
    /// # Errors
    /// Fails if another key signed the notice or it was modified.
    pub fn verify(&self, authorities: &str) -> Result<(), IdentityError> {
        let signature = STANDARD.decode(&self.signature).unwrap_or_default();
        verify_by_authority(authorities, &signed_bytes(&self.old_cluster, &self.new_cluster), &signature)
    }
}

fn signed_bytes(old_cluster: &str, new_cluster: &str) -> Vec<u8> {
    codec::encode(SIGNED_FORMAT, &(PURPOSE, old_cluster, new_cluster))
}

#[cfg(test)]
mod tests {
    use rcgen::{KeyPair, SigningKey as _};

    use super::*;

    #[test]
    fn only_the_key_of_the_authority_signs_a_rescue() {
        let ca = ClusterCa::create("old").expect("an authority");
        let notice = RescueNotice::sign(&ca, "old", "new").expect("signed");
        notice.verify(ca.certificate()).expect("its own authority signed it");
        notice.verify(ca.successor().expect("a successor").certificate()).expect("the old authority is still trusted");

        let member = ca.issue_node(2).expect("a certificate");
        let member_key = KeyPair::from_pem(member.key.reveal()).expect("a key");
        let by_member = STANDARD.encode(member_key.sign(&signed_bytes("old", "new")).expect("signed"));
        let namesake = ClusterCa::create("old").expect("another authority of the same name");
        for invalid in [
            RescueNotice { signature: by_member, ..notice.clone() },
            RescueNotice::sign(&namesake, "old", "new").expect("signed"),
            RescueNotice { signature: String::new(), ..notice.clone() },
            RescueNotice { old_cluster: "other".to_owned(), ..notice.clone() },
            RescueNotice { new_cluster: "other".to_owned(), ..notice },
        ] {
            assert!(invalid.verify(ca.certificate()).is_err(), "{invalid:?}");
        }
    }
}
