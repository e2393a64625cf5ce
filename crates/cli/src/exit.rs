//! Maps errors to exit codes, messages and hints.

use std::fmt;
use std::process::ExitCode;

use quartermaster_agent::AgentError;
use quartermaster_client::{Attempt, AttemptKind, ClientError, host_of, port_of};
use quartermaster_presentation::health::REGAIN_MAJORITY;
use quartermaster_signing::keys::KeyError;
use quartermaster_signing::{LicenseError, SignError};
use quartermaster_system::identity::IdentityError;

/// The exit codes, as `--help` shows them.
pub(super) const TABLE: &str = "\
Exit codes:
    0  success
    1  failure without a more specific code
    2  usage error: an invalid argument, or a missing or invalid file
    3  no node could be reached
    4  not signed in, locked out, or not allowed
    5  the cluster is not healthy, has no quorum, or did not respond in time
    6  refused by a rule: a bad signature, an expired license, over the limit
    7  not found
    8  config apply --check: the cluster differs from the file
  130  interrupted";

/// Parts of the error messages that suggest a lost majority. A node sends the first if it has lost its leader, and the
/// second if it has found none since it started.
const WITHOUT_MAJORITY: [&str; 2] = ["no leader is known", "catching up with the other nodes"];

/// An exit code.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    /// Success.
    Done = 0,
    /// A failure that has no more specific code.
    Failed = 1,
    /// Invalid arguments or input files.
    Usage = 2,
    /// No node could be reached.
    NoNode = 3,
    /// Not signed in or not allowed.
    NotAllowed = 4,
    /// Not healthy, or no quorum.
    Unhealthy = 5,
    /// Refused by a rule.
    Refused = 6,
    /// Not found.
    NotFound = 7,
    /// The cluster differs from a configuration file.
    Differs = 8,
    /// Interrupted.
    Interrupted = 130,
}

impl Exit {
    /// All exit codes.
    pub const ALL: [Exit; 10] = [
        Exit::Done,
        Exit::Failed,
        Exit::Usage,
        Exit::NoNode,
        Exit::NotAllowed,
        Exit::Unhealthy,
        Exit::Refused,
        Exit::NotFound,
        Exit::Differs,
        Exit::Interrupted,
    ];

    /// Returns the exit code for an HTTP error status.
    #[must_use]
    pub const fn from_status(status: u16) -> Exit {
        match status {
            401 | 403 | 429 => Exit::NotAllowed,
            404 | 410 => Exit::NotFound,
            400..=499 => Exit::Refused,
            502..=504 => Exit::Unhealthy,
            _ => Exit::Failed,
        }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> ExitCode {
        ExitCode::from(exit as u8)
    }
}

/// The error of a failed command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// The exit code.
    pub exit: Exit,
    /// The error message; empty if there is nothing to print.
    pub message: String,
    /// The nodes that were tried, and why each attempt failed.
    pub(super) tried: Vec<Attempt>,
    /// Advice on how to resolve the error.
    pub(super) hint: Option<String>,
    /// Set while the hint is a generic one, which `ClientOptions::explain` can adapt to the options that were given.
    pub(super) cause: Option<Cause>,
}

/// The kinds of failure for which the right hint depends on the client options.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// No node accepted a connection.
    Unreachable,
    /// A node's certificate is not signed by a trusted CA.
    Untrusted,
    /// The node's certificate is not valid for the expected name.
    OtherName,
    /// The credentials are missing or invalid.
    Unauthenticated,
}

impl Failure {
    pub(super) fn new(exit: Exit, message: impl Into<String>) -> Failure {
        Failure { exit, message: message.into(), tried: Vec::new(), hint: None, cause: None }
    }

    pub fn failed(message: impl Into<String>) -> Failure {
        Failure::new(Exit::Failed, message)
    }

    pub fn usage(message: impl Into<String>) -> Failure {
        Failure::new(Exit::Usage, message)
    }

    pub(super) fn unhealthy(message: impl Into<String>) -> Failure {
        Failure::new(Exit::Unhealthy, message)
    }

    pub fn refused(message: impl Into<String>) -> Failure {
        Failure::new(Exit::Refused, message)
    }

    pub(super) fn not_found(message: impl Into<String>) -> Failure {
        Failure::new(Exit::NotFound, message)
    }

    pub fn interrupted() -> Failure {
        Failure::new(Exit::Interrupted, "interrupted")
    }

    /// The reader of standard output closed the pipe. This is not an error.
    pub(super) fn broken_pipe() -> Failure {
        Failure::new(Exit::Done, "")
    }

    /// Prints the error to standard error.
    pub(super) fn print(&self) {
        if !self.message.is_empty() {
            super::print::say(self.to_string().trim_end());
        }
    }

    pub fn hint(mut self, hint: impl Into<String>) -> Failure {
        self.hint = Some(hint.into());
        self.cause = None;
        self
    }

    /// Returns true if the command found no node to connect to, or has no valid credentials.
    pub const fn lacks_cluster_or_login(&self) -> bool {
        matches!(self.cause, Some(Cause::Unreachable | Cause::Unauthenticated))
    }

    /// Lists the nodes that were tried before `other` occurred.
    pub fn with_attempts_of(self, other: Failure) -> Failure {
        Failure { tried: other.tried, ..self }
    }

    /// Returns the message and the hint without the `error:` prefix, for use inside another error or a log line.
    pub(super) fn into_line(self) -> String {
        match self.hint {
            Some(hint) => format!("{}; {hint}", self.message),
            None => self.message,
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.message.is_empty() {
            return Ok(());
        }
        writeln!(f, "error: {}", self.message)?;
        for Attempt { node, why } in &self.tried {
            writeln!(f, "  tried {node}: {why}")?;
        }
        match &self.hint {
            Some(hint) => writeln!(f, "  hint: {hint}"),
            None => Ok(()),
        }
    }
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Failure {
        let tried = error.tried().to_vec();
        let message = super::wording::message(&error);
        let mut cause = matches!(error, ClientError::Refused { status: 401, .. }).then_some(Cause::Unauthenticated);
        let (exit, hint) = match error {
            ClientError::Config(_) => (Exit::Usage, None),
            ClientError::NoNode { tried } => {
                let (diagnosed_cause, hint) = diagnose(&tried);
                cause = diagnosed_cause;
                (Exit::NoNode, Some(hint))
            }
            ClientError::NotServed { tried, .. } if tried.iter().any(may_lack_majority) => {
                (Exit::Unhealthy, Some(format!("if this persists, {REGAIN_MAJORITY}")))
            }
            ClientError::NotServed { retry_after: Some(wait), .. } => {
                let hint = format!("try again in {} s; if that fails, see quartermaster status", wait.as_secs());
                (Exit::Unhealthy, Some(hint))
            }
            ClientError::NotServed { retry_after: None, .. } => {
                (Exit::Unhealthy, Some("see which nodes are up: quartermaster cluster members".to_owned()))
            }
            ClientError::Unknown { .. } => {
                (Exit::Unhealthy, Some("check whether the change was applied before you try again".to_owned()))
            }
            // Every API error has a code, so this response came from another server.
            ClientError::Refused { status: 404, error, node, .. } if error.code.is_empty() => (
                Exit::Failed,
                Some(format!(
                    "{node} is not a Quartermaster node, or is a proxy that does not forward /api/v1: check --addr"
                )),
            ),
            ClientError::Refused { status, error, .. } => {
                (Exit::from_status(status), super::hint::for_error(status, &error))
            }
            ClientError::Strange { .. } => {
                (Exit::Failed, Some("check that --addr is a node's API address: quartermaster health livez".to_owned()))
            }
        };
        Failure { exit, message, tried, hint, cause }
    }
}

fn may_lack_majority(attempt: &Attempt) -> bool {
    WITHOUT_MAJORITY.iter().any(|words| attempt.why.contains(words))
}

/// Returns the cause and the hint for attempts that all failed to connect.
fn diagnose(tried: &[Attempt]) -> (Option<Cause>, String) {
    let find = |kind| tried.iter().find(|attempt| attempt.kind() == kind);
    let host = |attempt: &Attempt| host_of(&attempt.node).unwrap_or_else(|_invalid| attempt.node.clone());
    let has_web_port = |attempt: &&Attempt| matches!(port_of(&attempt.node), Ok(80 | 443));

    let hint = if let Some(attempt) = tried.iter().find(|attempt| attempt.is_peer_port()) {
        format!("{} is the port for traffic between nodes: use the API port, which is 8089 by default", attempt.node)
    } else if let Some(attempt) = find(AttemptKind::CertificateNameMismatch) {
        let host = host(attempt);
        let hint = format!(
            "the node's certificate is not valid for {host}: use a name that it lists in --addr or --tls-server-name; \
             if it is from the cluster's CA, you can renew it with `quartermaster cluster prepare --host {host} NODE`"
        );
        return (Some(Cause::OtherName), hint);
    } else if find(AttemptKind::CertificateExpired).is_some() {
        "the node's certificate has expired, or this machine's clock is ahead: check `date`, then renew the certificate \
         with `quartermaster cluster cert`"
            .to_owned()
    } else if find(AttemptKind::CertificateNotYetValid).is_some() {
        "the node's certificate is not valid yet, so this machine's clock may be behind: check `date`".to_owned()
    } else if find(AttemptKind::CertificateUntrusted).is_some() {
        return (Some(Cause::Untrusted), "specify the cluster's CA with --ca ca.pem or QUARTERMASTER_CA".to_owned());
    } else if find(AttemptKind::ConnectionClosed).is_some() {
        "the node may be overloaded, or a proxy cannot reach it: check the node's log, or try another node".to_owned()
    } else if let Some(attempt) = find(AttemptKind::NotTls) {
        format!("that port serves plain HTTP: use --addr {}", attempt.node.replacen("https://", "http://", 1))
    } else if let Some(attempt) = tried.iter().find(has_web_port) {
        let host = host(attempt);
        let host = if host.contains(':') { format!("[{host}]") } else { host };
        format!("nodes listen on port 8089 by default: try --addr https://{host}:8089")
    } else {
        let hint =
            "set --addr or QUARTERMASTER_ADDR to one or more nodes, or save them: quartermaster login --addr URL,URL";
        return (Some(Cause::Unreachable), hint.to_owned());
    };
    (None, hint)
}

impl From<IdentityError> for Failure {
    fn from(error: IdentityError) -> Failure {
        Failure::usage(error.to_string())
    }
}

impl From<KeyError> for Failure {
    fn from(problem: KeyError) -> Failure {
        match problem {
            KeyError::Unreadable(_) => Failure::usage(problem.to_string()),
            KeyError::Failed(_) => Failure::failed(problem.to_string()),
        }
    }
}

impl From<LicenseError> for Failure {
    fn from(problem: LicenseError) -> Failure {
        Failure::refused(problem.to_string()).hint(problem.hint())
    }
}

impl From<SignError> for Failure {
    fn from(problem: SignError) -> Failure {
        match problem {
            SignError::Key(problem) => problem.into(),
            SignError::FormatNotBuilt(_) | SignError::WrongKey { .. } | SignError::Claims(_) => {
                Failure::usage(problem.to_string())
            }
        }
    }
}

impl From<AgentError> for Failure {
    fn from(error: AgentError) -> Failure {
        match error {
            AgentError::Failed(message) => Failure::failed(message),
            AgentError::Config(message) => Failure::usage(message),
            AgentError::Client(error) => error.into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_connection_error_has_its_own_hint() {
        let hint = |why: &str| {
            let attempt = Attempt { node: "https://n9.example:8089".to_owned(), why: why.to_owned() };
            diagnose(&[attempt]).1
        };
        let name = "invalid peer certificate: certificate not valid for name \"n9.example\"; certificate is only valid \
                    for DnsName(\"n1.example\")";
        assert!(hint(name).contains("--host n9.example"));
        assert!(hint("the server presented a node's peer certificate").contains("use the API port"));
        assert!(
            hint("invalid peer certificate: certificate expired: verification time 1 (UNIX)").contains("has expired")
        );
        assert!(hint("invalid peer certificate: certificate not valid yet: verification time 1").contains("behind"));
        assert!(hint("invalid peer certificate: UnknownIssuer").contains("--ca"));
        for (node, suggested) in
            [("https://n9.example", "https://n9.example:8089"), ("https://[::1]", "https://[::1]:8089")]
        {
            let (_, hint) = diagnose(&[Attempt { node: node.to_owned(), why: "connection refused".to_owned() }]);
            assert!(hint.ends_with(&format!("--addr {suggested}")), "{hint}");
        }
    }
}
