//! A cluster of one node in memory, at a fixed time, with an administrator.

use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt as _;
use hyper::{HeaderMap, Method};
use quartermaster_api::body::Body;
use quartermaster_api::request::{Head, Raw, Request};
use quartermaster_api::response::{Content, Response};
use quartermaster_api::{Context, DialectId, Limits};
use quartermaster_core::domain::account::user::{Actor, Credential};
use quartermaster_core::domain::cluster::InitCluster;
use quartermaster_core::domain::cluster::node::NodeAddress;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::{FIRST_RULES, NEWEST_RULES};
use quartermaster_core::domain::time::{Calendar, Day, Moment, Stamp};
use quartermaster_replica::Replica;
use quartermaster_replica::in_memory::InMemory;
use tokio::time::Instant;

/// The administrator's password.
pub(super) const PASSWORD: &str = "correct horse battery staple";
/// 2026-11-22T10:00:00Z.
pub(crate) const BEGIN: u64 = 1_795_341_600_000;
const DAY_MS: u64 = 86_400_000;
/// The timeout for a response, which allows for a busy machine.
const PATIENCE: Duration = Duration::from_secs(300);

/// That password's hash at the smallest cost, which a check takes from the hash. The salt is fixed, so that the journal's
/// digests are too.
pub(crate) const HASH: &str =
    "$argon2id$v=19$m=8,t=1,p=1$cXVhcnRlcm1hc3RlcnNhbHQ$tbQAbEhFQensJMtpqLMRQgRpSOPrkUFaHQi+9NJcNw4";
/// The same at the product's cost, for the tests of logins, whose checks have to queue as they do in a node.
pub(super) const REAL_HASH: &str =
    "$argon2id$v=19$m=19456,t=2,p=1$cXVhcnRlcm1hc3RlcnNhbHQ$aVKEqOgac8jtrtwv3EPl5S4kjRcKGLAEPPA8Mkggvjs";

/// A moment and the UTC days around it.
pub(super) fn stamp(at: u64) -> Stamp {
    let day = at / DAY_MS;
    let starts = [0, 1, 2, 3].map(|back| Moment((day - back) * DAY_MS));
    let today = Day(u32::try_from(day).expect("is a day"));
    Stamp {
        at: Moment(at),
        calendar: Calendar { today, starts, ends: Moment((day + 1) * DAY_MS) },
        times_set: 0,
        after_outage: false,
    }
}

/// A cluster of one node in memory.
pub(crate) struct Cluster {
    pub(crate) in_memory: Arc<InMemory>,
    pub(crate) context: Arc<Context>,
}

impl Cluster {
    /// Returns a cluster under the newest rules.
    pub(crate) fn new() -> Cluster {
        Cluster::under(NEWEST_RULES)
    }

    /// Like [`Cluster::new`], for a test whose subject is a certain rules version.
    pub(crate) fn under(rules: Rules) -> Cluster {
        Cluster::create(rules, HASH)
    }

    /// Like [`Cluster::under`], but checking the administrator's password takes as long as in a node.
    pub(super) fn with_real_hash(rules: Rules) -> Cluster {
        Cluster::create(rules, REAL_HASH)
    }

    fn create(rules: Rules, hash: &str) -> Cluster {
        let in_memory = Arc::new(InMemory::new(stamp(BEGIN)));
        let init = InitCluster {
            cluster_id: "0b7c9a54-3f0e-4b6e-9a51-5a1f6f3c2d10".into(),
            name: "test".into(),
            zone: "UTC".into(),
            node: NodeAddress { name: "n1".into(), peer: "127.0.0.1:8090".into(), api: "http://127.0.0.1:8089".into() },
            admin: "admin".into(),
            password: hash.into(),
        };
        let actor = Actor { user: "system".into(), credential: Credential::System };
        in_memory.submit(actor.clone(), None, Command::InitCluster(init));
        if rules != FIRST_RULES {
            in_memory.submit(actor, None, Command::UpgradeRules { rules });
        }
        assert_eq!(in_memory.view().state.rules, rules);

        let context = Arc::new(Context::new(Replica::InMemory(in_memory.clone()), Limits::default()));
        Cluster { in_memory, context }
    }

    /// A cluster whose node has a license folder.
    pub(super) fn with_license_folder(folder: PathBuf) -> Cluster {
        let Cluster { in_memory, .. } = Cluster::new();
        let context =
            Context::new(Replica::InMemory(in_memory.clone()), Limits::default()).with_license_folder(Some(folder));
        Cluster { in_memory, context: Arc::new(context) }
    }

    /// Grants what a new cluster grants itself.
    pub(super) fn begin(&self) {
        let grants = |command: &Command| matches!(command, Command::GrantBuiltin { .. });
        for command in quartermaster_core::domain::cluster::initial_commands(NEWEST_RULES).into_iter().filter(grants) {
            let actor = Actor { user: "system".into(), credential: Credential::System };
            self.in_memory.submit(actor, None, command);
        }
    }

    /// Adopts the newest rules.
    pub(crate) fn upgrade(&self) {
        let actor = Actor { user: "system".into(), credential: Credential::System };
        self.in_memory.submit(actor, None, Command::UpgradeRules { rules: NEWEST_RULES });
    }

    /// Answers a request and reads the whole reply.
    pub(crate) async fn ask(&self, method: &str, target: &str, headers: HeaderMap, body: &str) -> (Response, String) {
        self.ask_from(IpAddr::V4(Ipv4Addr::LOCALHOST), method, target, (headers, body)).await
    }

    /// The same from another address.
    pub(super) async fn ask_from(
        &self,
        peer: IpAddr,
        method: &str,
        target: &str,
        (headers, body): (HeaderMap, &str),
    ) -> (Response, String) {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let method = Method::from_bytes(method.as_bytes()).expect("is a method");
        let deadline = Instant::now() + PATIENCE;
        let raw = Raw { method, path: path.to_owned(), query: query.to_owned(), headers };
        let mut response = match Head::of(raw, peer, deadline) {
            (head, None) => {
                let request = Request { head: Arc::new(head), body: Body::from(Bytes::from(body.to_owned())) };
                let language = DialectId::of_path(&request.head.path);
                language.serve(self.context.clone(), request).await
            }
            (head, Some(malformed)) => DialectId::of_path(&head.path).error(&head, &malformed.into()),
        };
        let content = std::mem::replace(&mut response.body, Content::Whole(Bytes::new()));
        let bytes = match content {
            Content::Whole(bytes) => bytes.to_vec(),
            Content::Stream(chunks) => {
                chunks.map(|chunk| chunk.expect("comes whole")).collect::<Vec<_>>().await.concat()
            }
        };
        (response, String::from_utf8(bytes).expect("is text"))
    }

    /// Sends a request as this user.
    pub(crate) async fn ask_as(&self, user: &str, method: &str, target: &str, body: &str) -> (u16, String) {
        let mut headers = HeaderMap::new();
        headers.insert("authorization", basic(user, PASSWORD).parse().expect("is a header"));
        let (response, text) = self.ask(method, target, headers, body).await;
        (response.status.as_u16(), text)
    }
}

/// A Basic credential.
pub(super) fn basic(user: &str, password: &str) -> String {
    use base64::Engine as _;
    format!("Basic {}", base64::engine::general_purpose::STANDARD.encode(format!("{user}:{password}")))
}
