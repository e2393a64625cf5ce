//! Runs the *mirrors* of an agent, which keep the cluster's licenses and pools equal to those of a source.
//!
//! After each reading, a mirror fetches the server's whole responses. If they have changed, it does what `license issue
//! --from` and `pool import` do, in one or more [passes](Pass). Whatever still differs is its *problem*, which the next
//! reading takes to the cluster. A mirror keeps no state on disk, because a plan depends only on the two servers.

mod compare;
mod pass;

use std::sync::Arc;
use std::time::Duration;

use compare::Server;
use futures_util::future::join_all;
pub(crate) use pass::Pass;
use quartermaster_agent::MirroredSource;
use quartermaster_client::types::{SourceKind, SourceMirror};
use quartermaster_core::domain::license::Format;
use quartermaster_core::domain::license::issuer_key::Algorithm;
use quartermaster_signing::keys::{MAX_KEY_BYTES, SigningKey};
use tokio::time::Instant;

use crate::connect::ClientOptions;
use crate::{Failure, files};

/// The time after which unchanged responses are planned again, because the cluster may have changed. Readings come once
/// a minute, so this is a little less than ten of them.
const PLAN_INTERVAL: Duration = Duration::from_secs(570);
/// Maximum number of passes for one set of responses. The second usually finds nothing to do.
const MAX_PASSES: usize = 4;
/// Maximum number of problems that a mirror names.
const MAX_NAMED_PROBLEMS: usize = 3;

pub(crate) struct Mirror {
    source: Arc<MirroredSource>,
    format: Format,
    key: SigningKey,
    key_id: String,
    options: ClientOptions,
    /// What the server said when it was last planned in full, and when that was.
    planned: Option<(Server, Instant)>,
    /// The problem of the last attempt; empty if there was none.
    problem: String,
}

impl Mirror {
    /// Reads the key, and marks the source's readings with it.
    pub(crate) fn open(source: Arc<MirroredSource>, options: &ClientOptions) -> Result<Mirror, Failure> {
        let (format, algorithm, flag) = match source.kind {
            SourceKind::Splunk => (Format::Splunk, Algorithm::Ed25519, "ed25519"),
            SourceKind::Elastic => (Format::Elastic, Algorithm::Rsa2048, "rsa"),
            _ => (Format::Redis, Algorithm::Ed25519, "ed25519"),
        };
        let invalid = |reason: String| {
            Failure::usage(format!("source {}: invalid mirror_key: {reason}", source.name))
                .hint(format!("use the private key from `quartermaster license keygen --algorithm {flag} --out FILE`"))
        };

        let file = source.key_file.display();
        let text = files::read_pem(&source.key_file, MAX_KEY_BYTES).map_err(|failure| invalid(failure.message))?;
        let key = SigningKey::from_pem(&text).map_err(|error| invalid(format!("{file}: {error}")))?;
        let public = key.public()?;
        if public.algorithm != algorithm {
            return Err(invalid(format!("{file} has the wrong algorithm for the kind {}", source.kind)));
        }

        let key_id = public.id().to_string();
        source.set_mark(SourceMirror { key: key_id.clone(), problem: None });
        Ok(Mirror { source, format, key, key_id, options: options.clone(), planned: None, problem: String::new() })
    }

    /// Mirrors the server once, if it has been read since the last time.
    async fn update(&mut self) {
        let problems = match Box::pin(self.try_update()).await {
            Ok(None) => return,
            Ok(Some(problems)) => problems,
            Err(failure) => {
                // The next reading tries again, even if the server has not changed.
                self.planned = None;
                vec![failure.message]
            }
        };

        let problem = summary(&problems);
        match problem.as_str() {
            same if same == self.problem => {}
            "" => tracing::info!(source = self.source.name, "the mirror no longer differs"),
            why => tracing::warn!(source = self.source.name, why, "the mirror differs"),
        }
        self.set_problem(problem);
    }

    /// Returns the problems, or `None` if there was no reason to plan.
    async fn try_update(&mut self) -> Result<Option<Vec<String>>, Failure> {
        let Some(server) = Server::fetch(&self.source, self.format).await? else { return Ok(None) };
        if self.planned.as_ref().is_some_and(|(last, at)| last.is_same(&server) && at.elapsed() < PLAN_INTERVAL) {
            return Ok(None);
        }

        // A further pass sees the usage that has arrived meanwhile, and the writes of another agent with the same key.
        let began = Instant::now();
        let client = self.options.connect()?.with_reason(&format!("mirror of source {}", self.source.name))?;
        let mut problems = Vec::new();
        for _ in 0..MAX_PASSES {
            let mut pass = Pass::new(&client, &self.source.name);
            self.compare(&server, &mut pass).await?;
            let is_settled = pass.changes == 0 && (pass.refusals == 0 || pass.problems == problems);
            problems = pass.problems;
            if is_settled {
                break;
            }
        }

        self.planned = Some((server, began));
        Ok(Some(problems))
    }

    fn set_problem(&mut self, problem: String) {
        self.source.set_mark(SourceMirror { key: self.key_id.clone(), problem: Some(problem.clone()) });
        self.problem = problem;
    }

    /// Returns the number of changes that the mirror would make now, or its problem. Changes nothing.
    pub(crate) async fn check(&self) -> Result<usize, String> {
        let preview = async {
            let server = Server::fetch(&self.source, self.format).await?;
            let server = server.ok_or_else(|| Failure::failed("the server could not be read"))?;
            let mut pass = Pass::preview(&self.options.connect()?, &self.source.name);
            self.compare(&server, &mut pass).await?;
            Ok::<Pass, Failure>(pass)
        };

        let pass = Box::pin(preview).await.map_err(Failure::into_line)?;
        if pass.problems.is_empty() { Ok(pass.changes) } else { Err(pass.problems.join("; ")) }
    }
}

impl Drop for Mirror {
    /// The readings go on after a panic of the mirrors' thread, and must not say that all is well.
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.set_problem("the mirror has crashed; see the agent's log, and restart it".to_owned());
        }
    }
}

fn summary(problems: &[String]) -> String {
    let (named, others) = problems.split_at(problems.len().min(MAX_NAMED_PROBLEMS));
    let more = if others.is_empty() { String::new() } else { format!("; and {} more", others.len()) };
    named.join("; ") + &more
}

/// Runs the mirrors until the process ends. They get a thread and a runtime of their own, because planning for thousands
/// of indexers would delay the agent's reports. Each write is complete in itself, so the thread is never joined.
pub(crate) fn start(mut mirrors: Vec<Mirror>) -> Result<(), Failure> {
    if mirrors.is_empty() {
        return Ok(());
    }

    let runtime = crate::runtime()?;
    let run = move || drop(runtime.block_on(join_all(mirrors.iter_mut().map(follow))));
    let spawned = std::thread::Builder::new().name("mirror".to_owned()).spawn(run);
    spawned.map(drop).map_err(|error| Failure::failed(format!("cannot start the mirror: {error}")))
}

async fn follow(mirror: &mut Mirror) {
    loop {
        mirror.source.wait_for_reading().await;
        mirror.update().await;
    }
}

/// Runs each mirror once, and fails if one of them has a problem.
pub(crate) async fn once(mirrors: &mut [Mirror]) -> Result<(), Failure> {
    for mirror in mirrors.iter_mut() {
        mirror.update().await;
    }

    let Some(mirror) = mirrors.iter().find(|mirror| !mirror.problem.is_empty()) else { return Ok(()) };
    Err(Failure::failed(format!("the mirror of source {} differs: {}", mirror.source.name, mirror.problem)))
}
