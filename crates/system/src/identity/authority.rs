//! The cluster's certificate authority (CA). Its key belongs to the operator and is only written to the operator's
//! directory.
//!
//! The CA issues two certificates for each node: one for its peers, and one for API clients. A cluster that is restored
//! from a backup gets a new id, but can keep its CA. While a CA is being replaced, `ca.pem` has the new certificate
//! first, followed by the old ones.

use std::path::Path;
use std::time::Duration;

use aws_lc_rs::signature::{ECDSA_P256_SHA256_ASN1, UnparsedPublicKey};
use chrono::{DateTime, NaiveTime, TimeDelta, Utc};
use quartermaster_core::codec::sha256::sha256;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, SigningKey as _, date_time_ymd,
};

use super::certificate::{API_NAME, PeerName, SUFFIX, common_name, expires, public_key};
use super::files::{make_private_dir, read, read_pem, remove, replace, write_new};
use super::tls::certificates;
use super::{IdentityError, Secret, wall_clock};

/// Validity of the CA in days. It is long because a cluster may keep running long after anyone remembers how it was set
/// up.
const AUTHORITY_DAYS: i64 = 20 * 365;
/// Certificates begin at midnight this many days ago, for machines whose clock is behind.
const BACKDATED_DAYS: i64 = 1;
/// Prefix of the authority's common name. The cluster's id follows.
const AUTHORITY_NAME: &str = "Quartermaster cluster ";

/// The authority's certificate in the operator's directory.
const CA_FILE: &str = "ca.pem";
/// The authority's key in the operator's directory.
const CA_KEY_FILE: &str = "ca-key.pem";
/// Lists the ids of the clusters that were restored with this CA, one per line. The CA's name holds the original id.
const CLUSTERS_FILE: &str = "clusters";

/// A certificate and its private key, as PEM.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertifiedKey {
    pub certificate: String,
    pub key: Secret,
}

/// The authority, with its key.
pub struct ClusterCa {
    cluster: String,
    /// The ids of the clusters that were restored with this CA.
    restored: Vec<String>,
    certificate: String,
    issuer: Issuer<'static, KeyPair>,
    /// The lifetime of the certificates that it issues, including their backdating. By default, they end with the CA.
    valid_for: Option<Duration>,
}

impl ClusterCa {
    /// Creates a new CA for the given cluster.
    ///
    /// # Errors
    /// Fails if key generation fails.
    pub fn create(cluster: &str) -> Result<Self, IdentityError> {
        let key = new_key()?;
        let end = midnight() + TimeDelta::days(AUTHORITY_DAYS);
        let mut params = params(format!("{AUTHORITY_NAME}{cluster}"), backdated_start(), end);
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let certificate = params.self_signed(&key).map_err(|error| IdentityError::unusable("authority", error))?.pem();
        let cluster = cluster.to_owned();
        let issuer = Issuer::new(params, key);
        Ok(Self { cluster, restored: Vec::new(), certificate, issuer, valid_for: None })
    }

    /// Sets the lifetime of the certificates that the CA issues from now on. None of them outlasts the CA.
    #[must_use]
    pub fn with_valid_for(self, valid_for: Option<Duration>) -> Self {
        Self { valid_for, ..self }
    }

    /// Returns the lifetime of new certificates, or `None` if they last as long as the CA.
    #[must_use]
    pub const fn valid_for(&self) -> Option<Duration> {
        self.valid_for
    }

    /// Writes the CA to the operator's directory, creating the directory if necessary.
    ///
    /// # Errors
    /// Fails if the directory already contains a CA, or the files cannot be written.
    pub fn write(&self, operator_dir: &Path) -> Result<(), IdentityError> {
        make_private_dir(operator_dir)?;
        write_new(&operator_dir.join(CA_KEY_FILE), &self.issuer.key().serialize_pem())?;
        self.write_restored(operator_dir)?;
        write_new(&operator_dir.join(CA_FILE), &self.certificate)
    }

    /// Returns true if the operator's directory contains any of a CA's files.
    #[must_use]
    pub fn is_in(operator_dir: &Path) -> bool {
        [CA_KEY_FILE, CA_FILE].iter().any(|file| operator_dir.join(file).exists())
    }

    /// Returns a hash that identifies the key without revealing it.
    #[must_use]
    pub fn key_hash(&self) -> String {
        hash_of(self.issuer.key().serialize_pem().as_bytes())
    }

    /// Cleans up after an interrupted attempt to create a cluster, by removing the files of the CA with this
    /// [`ClusterCa::key_hash`]. Any other CA is left alone.
    ///
    /// # Errors
    /// Fails if a file cannot be removed.
    pub fn remove_unused(operator_dir: &Path, key_hash: &str) -> Result<(), IdentityError> {
        let certificate = operator_dir.join(CA_FILE);
        let key = operator_dir.join(CA_KEY_FILE);
        let Ok(bytes) = quartermaster_types::text::read_bytes(&key, quartermaster_types::text::MAX_FILE_BYTES) else {
            return Ok(());
        };

        // The key is written first, so a power failure may leave an empty key file.
        let is_blank = !certificate.exists() && bytes.iter().all(|byte| *byte == 0);
        if is_blank || hash_of(&bytes) == key_hash {
            remove(&certificate)?;
            remove(&key)?;
        }
        Ok(())
    }

    fn write_restored(&self, operator_dir: &Path) -> Result<(), IdentityError> {
        if self.restored.is_empty() {
            return Ok(());
        }
        replace(&operator_dir.join(CLUSTERS_FILE), &format!("{}\n", self.restored.join("\n")))
    }

    /// Records in the operator's directory that a restored cluster also uses this CA.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn add_cluster(&mut self, operator_dir: &Path, cluster: &str) -> Result<(), IdentityError> {
        self.restored.push(cluster.to_owned());
        self.write_restored(operator_dir)
    }

    /// Loads the authority from the operator's directory.
    ///
    /// # Errors
    /// Fails if the files cannot be read or are invalid.
    pub fn load(operator_dir: &Path) -> Result<Self, IdentityError> {
        let certificate = read_pem(&operator_dir.join(CA_FILE))?;
        let key = KeyPair::from_pem(&read_pem(&operator_dir.join(CA_KEY_FILE))?)
            .map_err(|error| IdentityError::unusable("authority's key", error))?;

        let name = common_name(&certificate)?;
        let cluster = name
            .strip_prefix(AUTHORITY_NAME)
            .ok_or_else(|| IdentityError::unusable("authority", "its certificate does not identify a cluster"))?
            .to_owned();
        let issuer =
            Issuer::from_ca_cert_pem(&certificate, key).map_err(|error| IdentityError::unusable("authority", error))?;

        let clusters = operator_dir.join(CLUSTERS_FILE);
        let restored = if clusters.exists() { read(&clusters)? } else { String::new() };
        let restored = restored.split_whitespace().map(str::to_owned).collect();
        Ok(Self { cluster, restored, certificate, issuer, valid_for: None })
    }

    /// Creates a new CA for the same cluster. Its certificate file also trusts the old CA until
    /// [`ClusterCa::forget_old`].
    ///
    /// # Errors
    /// Fails if key generation fails.
    pub fn successor(&self) -> Result<Self, IdentityError> {
        let new = ClusterCa::create(&self.cluster)?;
        let certificate = format!("{}{}", new.certificate, self.certificate);
        Ok(Self { certificate, restored: self.restored.clone(), valid_for: self.valid_for, ..new })
    }

    /// Removes all other authorities from `ca.pem` in the operator's directory.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn forget_old(&mut self, operator_dir: &Path) -> Result<(), IdentityError> {
        const END: &str = "-----END CERTIFICATE-----";
        if let Some(end) = self.certificate.find(END) {
            self.certificate.truncate(end + END.len());
            self.certificate.push('\n');
        }
        replace(&operator_dir.join(CA_FILE), &self.certificate)
    }

    /// Returns the cluster's original id, which its certificates carry.
    #[must_use]
    pub fn cluster(&self) -> &str {
        &self.cluster
    }

    /// Returns true if this CA belongs to the cluster with the given id.
    #[must_use]
    pub fn is_of(&self, cluster: &str) -> bool {
        self.cluster == cluster || self.restored.iter().any(|restored| restored == cluster)
    }

    /// Returns the CA's certificate and its predecessors as PEM. Clients and nodes trust all of them.
    #[must_use]
    pub fn certificate(&self) -> &str {
        &self.certificate
    }

    /// Signs arbitrary bytes, which `verify_by_authority` can check.
    ///
    /// # Errors
    /// Fails if the key cannot sign.
    pub fn sign(&self, message: &[u8]) -> Result<Vec<u8>, IdentityError> {
        self.issuer.key().sign(message).map_err(|error| IdentityError::unusable("authority's key", error))
    }

    /// Returns a certificate for `node`'s connections to its peers, as server and as client. It is not valid for
    /// anything else.
    ///
    /// # Errors
    /// Fails if the CA has expired, or key generation fails.
    pub fn issue_node(&self, node: u64) -> Result<CertifiedKey, IdentityError> {
        let name = PeerName { cluster: self.cluster.clone(), node }.dns();
        self.issue(
            &name,
            vec![name.clone()],
            &[ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth],
        )
    }

    /// Returns a certificate for `node`'s API, which clients reach at `hosts` (DNS names or IP addresses). Peers do not
    /// accept it.
    ///
    /// # Errors
    /// Fails if the CA has expired, if `hosts` is empty, or if one of them is not a valid host or looks like a node's name.
    pub fn issue_api(&self, node: u64, hosts: &[String]) -> Result<CertifiedKey, IdentityError> {
        if hosts.is_empty() {
            return Err(IdentityError::unusable("API certificate", "at least one host is required"));
        }
        if let Some(host) = hosts.iter().find(|host| is_reserved(host)) {
            return Err(IdentityError::Host(host.clone()));
        }
        let name = format!("{API_NAME}{node}");
        self.issue(&name, hosts.to_vec(), &[ExtendedKeyUsagePurpose::ServerAuth])
    }

    fn issue(
        &self,
        name: &str,
        hosts: Vec<String>,
        uses: &[ExtendedKeyUsagePurpose],
    ) -> Result<CertifiedKey, IdentityError> {
        let key = new_key()?;
        let start = backdated_start();
        let mut params = params(name.to_owned(), start, self.end_of_certificate(start)?);
        params.subject_alt_names = CertificateParams::new(hosts.clone())
            .map_err(|_no_host| IdentityError::Host(hosts.join(", ")))?
            .subject_alt_names;
        params.is_ca = IsCa::ExplicitNoCa;
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = uses.to_vec();

        let certificate =
            params.signed_by(&key, &self.issuer).map_err(|error| IdentityError::unusable("certificate", error))?.pem();
        Ok(CertifiedKey { certificate, key: Secret::new(key.serialize_pem()) })
    }

    /// Returns the last second of a certificate that begins at `start`.
    fn end_of_certificate(&self, start: DateTime<Utc>) -> Result<DateTime<Utc>, IdentityError> {
        let own_end = DateTime::from_timestamp(expires(&self.certificate)?, 0).unwrap_or_default();
        if own_end < wall_clock() {
            return Err(IdentityError::AuthorityExpired(own_end.date_naive()));
        }

        // Both dates belong to a certificate's validity (RFC 5280, 4.1.2.5), and clients with a limit count both.
        let span = self.valid_for.and_then(|span| TimeDelta::from_std(span).ok());
        let limit = span.and_then(|span| start.checked_add_signed(span - TimeDelta::seconds(1)));
        Ok(limit.map_or(own_end, |limit| limit.min(own_end)))
    }
}

/// Checks that the key of one of the `authorities` (certificates as PEM) signed `message`.
///
/// # Errors
/// Fails if none of them did.
pub(super) fn verify_by_authority(authorities: &str, message: &[u8], signature: &[u8]) -> Result<(), IdentityError> {
    for authority in certificates(authorities)? {
        let key = UnparsedPublicKey::new(&ECDSA_P256_SHA256_ASN1, public_key(&authority)?);
        if key.verify(message, signature).is_ok() {
            return Ok(());
        }
    }
    Err(IdentityError::unusable("signature", "it was not signed by this cluster's CA"))
}

/// Returns true if a host is empty, or is in the domain of the names by which nodes identify each other.
fn is_reserved(host: &str) -> bool {
    let host = host.trim_end_matches('.').to_ascii_lowercase();
    host.is_empty() || host == SUFFIX || host.ends_with(&format!(".{SUFFIX}"))
}

fn hash_of(key: &[u8]) -> String {
    hex::encode(sha256(&[key]))
}

/// Generates an ECDSA P-256 key, which every API client supports.
fn new_key() -> Result<KeyPair, IdentityError> {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).map_err(|error| IdentityError::unusable("key", error))
}

fn params(name: String, start: DateTime<Utc>, end: DateTime<Utc>) -> CertificateParams {
    let mut params = CertificateParams::default();
    let mut subject = DistinguishedName::new();
    subject.push(DnType::CommonName, name);
    params.distinguished_name = subject;

    let since_epoch = |time: DateTime<Utc>| Duration::from_secs(u64::try_from(time.timestamp()).unwrap_or_default());
    params.not_before = date_time_ymd(1970, 1, 1) + since_epoch(start);
    params.not_after = date_time_ymd(1970, 1, 1) + since_epoch(end);
    params
}

fn backdated_start() -> DateTime<Utc> {
    midnight() - TimeDelta::days(BACKDATED_DAYS)
}

/// Returns the start of the current day in UTC.
fn midnight() -> DateTime<Utc> {
    wall_clock().date_naive().and_time(NaiveTime::MIN).and_utc()
}
