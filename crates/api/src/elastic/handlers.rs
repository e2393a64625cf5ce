//! Handlers for Elasticsearch's license API.
//!
//! The license in force is replaced by an uploaded license, or by a built-in grant: the free basic license or the
//! trial. The client must confirm some changes, such as those that lose features, with `acknowledge=true`.

use ::metrics::counter;
use hyper::{Method, StatusCode};
use quartermaster_core::domain::cluster::policy::{self, Choice, Policy};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::license::in_force::{
    ReplaceLicense, StartGrant, TRIAL_KINDS, is_trial_available, mode_of,
};
use quartermaster_core::domain::license::{BuiltinGrant, Format, License};
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::state::State;
use quartermaster_presentation::refusal_messages;
use quartermaster_replica::metrics;
use quartermaster_signing::elastic::{self, Envelope};
use quartermaster_signing::{Document, LicenseError};
use quartermaster_types::text;

use super::json::{Node, list, object};
use super::params::{self, OutputOptions};
use super::{VERSION, license, media, warnings};
use crate::Call;
use crate::error::{ApiError, BadRequest};
use crate::license_install::signing_advice;
use crate::request::{NOT_TEXT, check_depth};
use crate::response::Response;
use crate::router::Result;

/// Maximum body size on endpoints that take none, so that a client that sends one by mistake still gets a response.
const MAX_STRAY_BYTES: usize = 8 << 10;
/// Introduces the list of features that are lost when a license is replaced.
const UPDATE: &str = "This license update requires acknowledgement. To acknowledge the license, please read the following \
                      messages and update the license again, this time with the \"acknowledge=true\" parameter:";
const BASIC: &str = "This license update requires acknowledgement. To acknowledge the license, please read the following \
                     messages and call /start_basic again, this time with the \"acknowledge=true\" parameter:";
const TRIAL: &str = "A cluster can start a trial only once. To start it, please read the following messages and \
                     call /start_trial again, this time with the \"acknowledge=true\" parameter:";
/// A deprecated parameter of requests that read the license.
pub(super) const ACCEPT_ENTERPRISE: &str = "accept_enterprise";
/// The error of `/_license` for an uploaded basic license when the policy refuses those.
pub(super) const NO_BASIC: &str = "Installing basic licenses is no longer allowed. Use the POST /_license/start_basic API \
                                   to install a basic license that does not expire.";

/// Rejects unknown parameters, invalid timeouts, and a body where none is allowed. Every route calls this first.
pub(super) async fn check(call: &mut Call) -> Result<()> {
    output_options(call)?;
    for name in params::TIMES {
        params::time(&call.head, name)?;
    }
    if matches!(call.head.method, Method::PUT | Method::POST)
        && matches!(call.route.path, "/_license" | "/_xpack/license")
    {
        return Ok(());
    }
    check_no_body(call).await
}

pub(super) fn output_options(call: &Call) -> Result<OutputOptions> {
    Ok(params::output_options(&call.head, call.route.vendor_query)?)
}

/// Reports whether a basic license can be started.
pub(super) fn basic_status(call: &Call) -> Result {
    let current = license::in_force(&call.view().state);
    let basic = current.is_some_and(|license| mode_of(&license.kind) == mode_of("basic"));
    Ok(render(call, &output_options(call)?, object([("eligible_to_start_basic", (!basic).into())])))
}

/// Reports whether the trial is still available.
pub(super) fn trial_status(call: &Call) -> Result {
    let available = is_trial_available(&call.view().state);
    Ok(render(call, &output_options(call)?, object([("eligible_to_start_trial", available.into())])))
}

/// Renders a response with the request's format options; compact by default.
pub(super) fn render(call: &Call, options: &OutputOptions, node: Node) -> Response {
    response(call, StatusCode::OK, node.filtered(&options.filter).text(options.pretty.unwrap_or(false)))
}

/// Like [`render`], but indented by default, as Elasticsearch does on some endpoints.
fn render_pretty(call: &Call, options: &OutputOptions, node: Node) -> Response {
    response(call, StatusCode::OK, node.filtered(&options.filter).text(options.pretty.unwrap_or(true)))
}

fn response(call: &Call, status: StatusCode, text: String) -> Response {
    let response = Response::of(status, media::response_type(&call.head).header(), text);
    if status == StatusCode::FORBIDDEN { response } else { response.with("x-elastic-product", "Elasticsearch") }
}

async fn check_no_body(call: &mut Call) -> Result<()> {
    let expects_body = false;
    media::check(&call.head, expects_body)?;
    if call.body.read_unpacked(&call.head, MAX_STRAY_BYTES).await?.is_empty() {
        return Ok(());
    }
    let request = format!("{} {}", call.head.method, call.head.display_path());
    Err(params::bad_query("body", format!("request [{request}] does not support having a body")).into())
}

pub(super) fn build_hash() -> &'static str {
    quartermaster_presentation::build_info::REVISION
}

/// Describes the server.
pub(super) fn root(call: &Call) -> Result {
    let state = &call.view().state;
    let status = call.cx.replica.status();
    let own = status.members.iter().find(|member| member.id == status.node);

    let version = object([
        ("number", VERSION.into()),
        ("build_flavor", "default".into()),
        ("build_type", "tar".into()),
        ("build_hash", build_hash().into()),
        ("build_date", "2026-01-01T00:00:00.000000000Z".into()),
        ("build_snapshot", false.into()),
        ("lucene_version", "10.2.2".into()),
        ("minimum_wire_compatibility_version", "8.19.0".into()),
        ("minimum_index_compatibility_version", "8.0.0".into()),
    ]);
    let node = object([
        ("name", own.map_or_default(|member| member.member.name.clone()).into()),
        ("cluster_name", state.cluster_name.as_str().into()),
        ("cluster_uuid", state.cluster_id.as_str().into()),
        ("version", version),
        ("tagline", "You Know, for Search".into()),
    ]);
    Ok(render_pretty(call, &output_options(call)?, node))
}

/// Returns true if the request has the deprecated `accept_enterprise`, which may only be `true`.
fn accept_enterprise(call: &Call) -> Result<bool> {
    match params::flag(&call.head, ACCEPT_ENTERPRISE)? {
        Some(false) => {
            let message = "The [accept_enterprise] parameters may not be false".to_owned();
            Err(params::bad_query(ACCEPT_ENTERPRISE, message).into())
        }
        flag => Ok(flag.is_some()),
    }
}

/// Adds the warning that `accept_enterprise` is deprecated, if `warn` is true.
pub(super) fn with_deprecation_warning(response: Response, warn: bool) -> Response {
    let text = "Including [accept_enterprise] in get license requests is deprecated. The parameter will be removed in \
                the next major version";
    if warn { response.with("warning", &warning(text)) } else { response }
}

/// Returns a `Warning` header in Elasticsearch's format. The text must not contain quotation marks.
fn warning(text: &str) -> String {
    format!("299 Elasticsearch-{VERSION}-{} \"{text}\"", build_hash())
}

/// Returns the license in force.
pub(super) fn get(call: &Call) -> Result {
    let options = output_options(call)?;
    // The `local` parameter is validated, but its value is not used here.
    params::flag(&call.head, "local")?;
    let warn = accept_enterprise(call)?;
    let state = &call.view().state;
    let Some(license) = license::in_force(state) else {
        return Ok(response(call, StatusCode::NOT_FOUND, "{}".to_owned()));
    };
    let details = license::details(license, state, options.human.unwrap_or(false));
    Ok(with_deprecation_warning(render_pretty(call, &options, object([("license", details)])), warn))
}

/// Handles `/_xpack`, which summarizes the build, the license and the features.
pub(super) fn xpack(call: &Call) -> Result {
    let options = output_options(call)?;
    let warn = accept_enterprise(call)?;
    let human = options.human.unwrap_or(true);
    let state = &call.view().state;
    let license = license::in_force(state);
    let categories = call.head.param("categories").map(|names| names.split(',').map(str::trim).collect::<Vec<&str>>());
    let wants = |name: &str| categories.as_ref().is_none_or(|names| names.contains(&name) || names.contains(&"_all"));

    let mut members = Vec::new();
    if wants("build") {
        let build = object([("hash", build_hash().into()), ("date", "2026-01-01T00:00:00.000Z".into())]);
        members.push(("build".to_owned(), build));
    }
    if wants("license") {
        let summary = license.map_or(Node::Leaf(serde_json::Value::Null), |one| license::summary(one, state, human));
        members.push(("license".to_owned(), summary));
    }
    if wants("features") {
        members.push(("features".to_owned(), license::features(license, state)));
    }
    if human {
        members.push(("tagline".to_owned(), "You know, for X".into()));
    }
    Ok(with_deprecation_warning(render(call, &options, Node::Object(members)), warn))
}

/// The result of an upload, in Elasticsearch's terms.
enum UploadOutcome {
    Valid,
    /// The license is not signed by a trusted key.
    Unverified,
    /// The signature was verified, but the cluster refused the license, for example because it is revoked.
    Invalid(Refusal),
    Expired,
    /// The client must confirm the change from one license type to another. `older` is true if the new license was
    /// issued before the current one.
    Unacknowledged {
        from: Name,
        to: Name,
        older: bool,
    },
}

impl UploadOutcome {
    fn body(&self) -> Node {
        let acknowledged = |status: &str| object([("acknowledged", true.into()), ("license_status", status.into())]);
        match self {
            UploadOutcome::Valid => acknowledged("valid"),
            UploadOutcome::Unverified | UploadOutcome::Invalid(_) => acknowledged("invalid"),
            UploadOutcome::Expired => acknowledged("expired"),
            UploadOutcome::Unacknowledged { from, to, older } => object([
                ("acknowledged", false.into()),
                ("license_status", "valid".into()),
                ("acknowledge", warnings::acknowledge(UPDATE, from, to, *older)),
            ]),
        }
    }
}

/// Replaces the license in force.
pub(super) async fn put(call: &mut Call) -> Result {
    let options = output_options(call)?;
    let acknowledged = params::flag(&call.head, "acknowledge")?.unwrap_or(false);
    let body = call.body.read_unpacked(&call.head, call.cx.limits.license_bytes).await?;
    media::check(&call.head, !body.is_empty())?;
    if body.is_empty() {
        return Err(params::bad_query("body", "The license must be provided in the request body".to_owned()).into());
    }

    let outcome = install(call, &body, acknowledged).await;
    let result = match &outcome {
        Ok(UploadOutcome::Valid) => "installed",
        Ok(UploadOutcome::Unverified | UploadOutcome::Invalid(_)) => "bad_signature",
        Err(ApiError::License(_) | ApiError::BadRequest(_)) => "malformed",
        Ok(UploadOutcome::Expired | UploadOutcome::Unacknowledged { .. }) | Err(_) => "refused",
    };
    counter!(metrics::LICENSE_INSTALLS, "dialect" => "elastic", "result" => result).increment(1);

    let outcome = outcome?;
    let response = render(call, &options, outcome.body());

    // Elasticsearch's body has no field for the reason, but its clients show warnings.
    let reason = match &outcome {
        UploadOutcome::Unverified => {
            let advice = signing_advice(Format::Elastic);
            format!("the license has no valid signature from a key in `quartermaster key list`; {advice}")
        }
        UploadOutcome::Invalid(refusal) => {
            let texts = refusal_messages::refusal(refusal);
            format!("{}; {}", texts.message, texts.hint).replace(['"', '\\'], "'")
        }
        UploadOutcome::Valid | UploadOutcome::Expired | UploadOutcome::Unacknowledged { .. } => return Ok(response),
    };
    Ok(response.with("warning", &warning(&reason)))
}

/// Parses and verifies an upload, and submits it. Refusals that Elasticsearch reports with status 200 become outcomes.
async fn install(call: &mut Call, body: &[u8], acknowledged: bool) -> Result<UploadOutcome> {
    let text = &text::decode_padded(body).map_err(|_not_text| LicenseError::Unreadable(NOT_TEXT.to_owned()))?;
    check_depth(body)?;
    let state = &call.view().state;
    let Some(envelope) = choose_license(elastic::parse_all(text)?, state) else {
        return Err(BadRequest::BadBody { what: "Validation Failed: 1: license is missing;".to_owned() }.into());
    };

    let basic = mode_of(&envelope.spec.kind) == mode_of("basic");
    if basic && policy::current_choice(state, Policy::SignedBasic) == Choice::Refuse {
        call.cx.rejected_writes.license(&call.head, &call.caller().actor.user, "signed basic licenses are refused");
        return Err(Refusal::SignedBasicRefused.into());
    }
    let Some(license) = verify(call, &Document::Elastic(Box::new(envelope)))? else {
        return Ok(UploadOutcome::Unverified);
    };

    let request = ReplaceLicense { license: Box::new(license), acknowledged, in_use: Vec::new() };
    match call.submit(Command::ReplaceLicense(request), body).await {
        Ok(_) | Err(ApiError::Refused(Refusal::LicenseExists { .. })) => Ok(UploadOutcome::Valid),
        Err(ApiError::Refused(Refusal::LicenseExpired { .. })) => Ok(UploadOutcome::Expired),
        Err(ApiError::Refused(Refusal::NeedsAcknowledgement { from, to, older })) => {
            Ok(UploadOutcome::Unacknowledged { from, to, older })
        }
        Err(ApiError::Refused(
            refusal @ (Refusal::NotYetValid { .. }
            | Refusal::NoSuchKey { .. }
            | Refusal::KeyDistrusted { .. }
            | Refusal::LicenseRevoked { .. }
            | Refusal::LicenseSuperseded { .. }),
        )) => Ok(UploadOutcome::Invalid(refusal)),
        Err(error) => Err(error),
    }
}

/// Picks the most recently issued license that has not expired; if all have, the most recently issued one.
fn choose_license(mut envelopes: Vec<Envelope>, state: &State) -> Option<Envelope> {
    envelopes.sort_by_key(|envelope| std::cmp::Reverse(envelope.spec.issue_ms));
    let unexpired = envelopes.iter().position(|envelope| envelope.spec.expires() > state.now);
    (!envelopes.is_empty()).then(|| envelopes.swap_remove(unexpired.unwrap_or(0)))
}

/// Returns the license if a trusted key signed it.
fn verify(call: &Call, document: &Document) -> Result<Option<License>> {
    match document.read(&call.view().state.licensing.keys) {
        Ok(license) => Ok(Some(license)),
        Err(
            problem @ (LicenseError::UnknownKey { .. }
            | LicenseError::DistrustedKey { .. }
            | LicenseError::BadSignature { .. }),
        ) => {
            call.log_rejection(&problem.into());
            Ok(None)
        }
        Err(problem) => Err(problem.into()),
    }
}

/// Replaces the license in force with the free basic license.
pub(super) async fn delete(call: &mut Call) -> Result {
    let options = output_options(call)?;
    let acknowledged = true;
    match start_grant(call, BuiltinGrant::ElasticBasic, "basic", acknowledged).await {
        Ok(()) | Err(ApiError::Refused(Refusal::LicenseExists { .. })) => {
            Ok(render(call, &options, object([("acknowledged", true.into())])))
        }
        Err(error) => Err(error),
    }
}

async fn start_grant(call: &mut Call, grant: BuiltinGrant, kind: &str, acknowledged: bool) -> Result<()> {
    let request = StartGrant { grant, kind: kind.into(), acknowledged };
    call.submit(Command::StartGrant(request), b"").await.map(|_| ())
}

/// Returns the response of `start_basic` or `start_trial` when nothing was started, with the reason.
fn not_started(
    call: &Call,
    options: &OutputOptions,
    status: StatusCode,
    members: [(&str, Node); 3],
    messages: Option<Node>,
) -> Response {
    let acknowledge = messages.map(|messages| ("acknowledge", messages));
    let text =
        object(members.into_iter().chain(acknowledge)).filtered(&options.filter).text(options.pretty.unwrap_or(false));
    response(call, status, text)
}

pub(super) async fn start_basic(call: &mut Call) -> Result {
    let options = &output_options(call)?;
    let acknowledged = params::flag(&call.head, "acknowledge")?.unwrap_or(false);
    let failure = |acknowledged: bool, reason: &str| {
        [
            ("acknowledged", Node::from(acknowledged)),
            ("basic_was_started", false.into()),
            ("error_message", reason.into()),
        ]
    };

    match start_grant(call, BuiltinGrant::ElasticBasic, "basic", acknowledged).await {
        Ok(()) => {
            Ok(render(call, options, object([("acknowledged", true.into()), ("basic_was_started", true.into())])))
        }
        Err(ApiError::Refused(Refusal::LicenseExists { .. })) => {
            let shown_as_acknowledged = true;
            let members = failure(shown_as_acknowledged, "Operation failed: Current license is basic.");
            Ok(not_started(call, options, StatusCode::FORBIDDEN, members, None))
        }
        Err(ApiError::Refused(Refusal::NeedsAcknowledgement { from, to, older })) => {
            let messages = warnings::acknowledge(BASIC, &from, &to, older);
            let shown_as_acknowledged = false;
            let members = failure(shown_as_acknowledged, "Operation failed: Needs acknowledgement.");
            Ok(not_started(call, options, StatusCode::OK, members, Some(messages)))
        }
        Err(error) => Err(error),
    }
}

pub(super) async fn start_trial(call: &mut Call) -> Result {
    let options = &output_options(call)?;
    let acknowledged = params::flag(&call.head, "acknowledge")?.unwrap_or(false);
    let kind = call.head.param("type").unwrap_or("trial").to_ascii_lowercase();
    if !TRIAL_KINDS.contains(&kind.as_str()) {
        let kind = refusal_messages::truncate(&kind);
        let kinds = TRIAL_KINDS.join(",");
        let message = match mode_of(&kind) {
            Some(_) => format!("Cannot start trial of type [{kind}]. Valid trial types are [{kinds}]"),
            None => format!("unrecognised license type [ {kind}], supported license types are [{kinds}]"),
        };
        return Err(params::bad_query("type", message).into());
    }

    let failure = |acknowledged: bool, reason: &str| {
        [
            ("acknowledged", Node::from(acknowledged)),
            ("trial_was_started", false.into()),
            ("error_message", reason.into()),
        ]
    };

    match start_grant(call, BuiltinGrant::ElasticTrial, &kind, acknowledged).await {
        Ok(()) => {
            let members =
                [("acknowledged", true.into()), ("trial_was_started", true.into()), ("type", kind.as_str().into())];
            Ok(render(call, options, object(members)))
        }
        Err(ApiError::Refused(Refusal::TrialUsed)) => {
            let members = failure(acknowledged, "Operation failed: Trial was already activated.");
            Ok(not_started(call, options, StatusCode::FORBIDDEN, members, None))
        }
        Err(ApiError::Refused(Refusal::NeedsAcknowledgement { .. })) => {
            let text = "The trial enables every feature for 30 days. Licensed features are disabled when it ends.";
            let messages = object([("message", TRIAL.into()), ("license", list([""; 0])), ("security", list([text]))]);
            let shown_as_acknowledged = false;
            let members = failure(shown_as_acknowledged, "Operation failed: Needs acknowledgement.");
            Ok(not_started(call, options, StatusCode::OK, members, Some(messages)))
        }
        Err(error) => Err(error),
    }
}
