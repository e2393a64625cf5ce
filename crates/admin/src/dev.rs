//! `serve --dev`: runs a temporary node with a sample license.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use quartermaster_client::types::NewKey;
use quartermaster_client::{Client, ClientConfig, Credential, Request, Secret};
use quartermaster_console::Manual;
use quartermaster_core::domain::license::Format;
use quartermaster_core::domain::license::issuer_key::Algorithm;
use quartermaster_replica::types::Member;
use quartermaster_server::config::{NodeConfig, Settings, SettingsFile};
use quartermaster_server::node;
use quartermaster_server::setup::{self, NewCluster};
use quartermaster_signing::claims::ClaimsFile;
use quartermaster_signing::keys::SigningKey;

use super::{Failure, files, now, print};
use crate::exit::failure;

const ADMIN: &str = "admin";
const CLAIMS: &str = "label = 'Sample license'\nquota = '100GB'\nseats = [{ type = 'sample', count = 5 }]";
/// Timeout for the node's start.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// Runs the node in a new directory, which is deleted when the node stops.
pub(super) fn serve(
    mut settings: Settings,
    settings_file: Option<SettingsFile>,
    parent: Option<PathBuf>,
    manual: Manual,
) -> Result<(), Failure> {
    let parent = parent.unwrap_or_else(std::env::temp_dir);
    let dir = tempfile::Builder::new().prefix("quartermaster-dev-").tempdir_in(&parent);
    let dir = dir.map_err(|error| files::cannot_write(&parent, &error))?;

    // No browser trusts a new CA, so loopback is served without TLS. The peer port is unused, so any port will do.
    let is_local =
        settings.listen.iter().chain(settings.extra_listen.iter().flatten()).all(|one| one.ip().is_loopback());
    settings.plain_http.get_or_insert(is_local && settings.tls_cert.is_none());
    settings.peer_listen.get_or_insert((Ipv4Addr::LOCALHOST, 0).into());
    settings.log.get_or_insert_with(|| "warn,openraft=error".to_owned());
    let config = NodeConfig { manual, settings_file, ..settings.decide(dir.path().join("node")).map_err(failure)? };

    let host = if config.listen.ip().is_unspecified() { Ipv4Addr::LOCALHOST.into() } else { config.listen.ip() };
    let scheme = if config.plain_http { "http" } else { "https" };
    let url = format!("{scheme}://{}", SocketAddr::new(host, config.listen.port()));
    let cluster = NewCluster {
        data_dir: config.data_dir.clone(),
        operator_dir: dir.path().to_owned(),
        name: "dev".to_owned(),
        zone: "UTC".to_owned(),
        admin: ADMIN.to_owned(),
        node: Member { name: "n1".to_owned(), peer: "127.0.0.1:8090".to_owned(), api: url.clone() },
        hosts: setup::certificate_hosts(Vec::new(), &url).map_err(failure)?,
    };

    let password = uuid::Uuid::new_v4().simple().to_string();
    setup::dirs::create_empty(&config.data_dir).map_err(failure)?;
    let authority = setup::new_authority().map_err(failure)?;
    let password_hash = setup::hash_password(&password).map_err(failure)?;
    cluster.write(&authority, password_hash).map_err(failure)?;
    drop(authority);

    // The node occupies this thread until it stops, so another one installs the license.
    let home = dir.path().to_owned();
    let has_tls = !config.plain_http;
    std::thread::spawn(move || {
        if let Err(failure) =
            super::runtime().and_then(|runtime| runtime.block_on(install_sample(&url, &password, &home)))
        {
            print::say(&format!("warning: cannot install the sample license: {}", failure.message));
        }
        let ca = if has_tls { format!(" --ca {}", home.join("ca.pem").display()) } else { String::new() };
        let home = home.display();
        print::say(&format!(
            "A temporary node is running; Ctrl-C stops it and deletes its data.\n\n  Console  {url}/ui/\n  Sign in  \
             user {ADMIN}, password {password}\n  Command  quartermaster login --addr {url} --user {ADMIN}{ca}\n  \
             Issuer   {home}/issuer.pem (use it to sign more licenses)\n  CA       {home}/ca.pem (use it to verify \
             proofs and reports)\n"
        ));
    });

    node::run(config).map_err(failure)
}

async fn install_sample(url: &str, password: &str, dir: &Path) -> Result<(), Failure> {
    let client = Client::new(ClientConfig {
        ca_pem: Some(files::read(&dir.join("ca.pem"), quartermaster_types::text::MAX_FILE_BYTES)?),
        credential: Credential::Basic { user: ADMIN.to_owned(), password: Secret::new(password) },
        timeout: Some(START_TIMEOUT),
        unreachable_patience: Some(START_TIMEOUT),
        ..ClientConfig::new([url])
    })?;
    // Wait until the node is ready, because an earlier request would be logged as an error.
    client.send(Request::root(["readyz"])).await?;

    let key = SigningKey::generate(Algorithm::Ed25519)?;
    let is_private = true;
    files::write_new(&dir.join("issuer.pem"), key.to_pem()?.as_bytes(), is_private)?;
    client.trust_key(&NewKey { public_key: key.public()?.to_pem(), label: "Sample issuer".to_owned() }).await?;

    let claims = ClaimsFile::parse(CLAIMS).map_err(|problem| Failure::failed(problem.to_string()))?;
    let license = quartermaster_signing::sign(Format::Native, &key, claims, now())?;
    client.send(Request::install_license(license)).await?;
    Ok(())
}
