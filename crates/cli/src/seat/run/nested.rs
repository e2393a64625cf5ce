//! Explains the surprises of a `seat run` inside the job of another one.
//!
//! The inner command never shares the outer seat, because `make -j` would then run many programs on it. It does not
//! inherit the credentials either. The outer command passes down both facts in the environment.

use std::env;
use std::ffi::OsString;
use std::process::Command;
use std::time::Duration;

use quartermaster_client::SeatRequest;
use quartermaster_client::supervised::Term;

use super::NO_SEAT;
use super::messages::say;
use crate::connect::ClientOptions;
use crate::exit::Cause;
use crate::seat::job_seats::RunError;

/// Variables that are removed from the job's environment, unless the program is another `seat run`.
const CREDENTIAL_VARIABLES: [&str; 4] =
    ["QUARTERMASTER_USER", "QUARTERMASTER_PASSWORD_FILE", "QUARTERMASTER_TOKEN_FILE", "QUARTERMASTER_ID_TOKEN_FILE"];
/// Lists the seat types that the outer commands hold, one on each line.
const HELD_TYPES_VARIABLE: &str = "QUARTERMASTER_SEAT_TYPES";
/// Is set once an outer command has removed a credential variable.
const REMOVED_VARIABLE: &str = "QUARTERMASTER_SEAT_CREDENTIALS_REMOVED";
/// A checkout that takes longer than this is waiting.
const MAX_CHECKOUT_TIME: Duration = Duration::from_secs(1);

/// Removes the credentials from the environment of `program`, and tells an inner `seat run` about that and the `seats`.
pub(super) fn prepare_environment(command: &mut Command, program: &[OsString], seats: &[&Term]) {
    let mut types = held_types();
    types.extend(seats.iter().map(|term| term.seat.product.clone()));
    command.env(HELD_TYPES_VARIABLE, types.join("\n"));

    if is_seat_run(program) {
        return;
    }
    for name in CREDENTIAL_VARIABLES {
        if env::var_os(name).is_some() {
            command.env_remove(name).env(REMOVED_VARIABLE, "1");
        }
    }
}

/// Warns if a saved login, which may be another account's, takes the place of the removed credentials.
pub(super) fn warn_of_saved_login(options: &ClientOptions) {
    if env::var_os(REMOVED_VARIABLE).is_some() && options.uses_stored_token() {
        say("warning: an outer `seat run` has removed its credentials from the environment; using the saved login");
    }
}

/// Runs beside a checkout, and warns if that may be waiting for a seat of its own job.
pub(super) async fn warn_of_own_seats(requests: &[SeatRequest]) {
    let Some(types) = requested_and_held(requests) else { return };
    if requests.iter().any(|request| request.wait.is_some()) {
        tokio::time::sleep(MAX_CHECKOUT_TIME).await;
        say(&format!(
            "warning: waiting for another seat of {types}, which this job already holds; an outer `seat run` never \
             shares its seat, so the job may be waiting for itself"
        ));
    }
}

/// Adds a hint if an outer command may be the reason why a checkout has failed.
pub(super) fn explain(mut error: RunError, options: &ClientOptions, requests: &[SeatRequest]) -> RunError {
    let lacks_credentials = error.failure.cause == Some(Cause::Unauthenticated) && !options.has_secret_file();
    if lacks_credentials && !held_types().is_empty() {
        error.failure = error.failure.hint(
            "an outer `seat run` has removed its credentials from the environment; use only one of the two commands, \
             or pass --token-file to this one",
        );
    } else if error.code == NO_SEAT
        && let Some(types) = requested_and_held(requests)
    {
        error.failure = error.failure.hint(format!(
            "this job already holds a seat of {types}, which an outer `seat run` never shares; use only one of the two \
             commands"
        ));
    }
    error
}

fn held_types() -> Vec<String> {
    env::var(HELD_TYPES_VARIABLE).unwrap_or_default().lines().map(str::to_owned).collect()
}

/// Returns the names of the types that outer commands hold and `requests` could get, if there are any.
fn requested_and_held(requests: &[SeatRequest]) -> Option<String> {
    let mut types = held_types();
    types.retain(|held| requests.iter().any(|request| request.product.as_ref().is_none_or(|name| name == held)));
    types.sort();
    types.dedup();
    (!types.is_empty()).then(|| types.join(", "))
}

/// Returns true if a command line starts `seat run` of this very executable.
fn is_seat_run(command: &[OsString]) -> bool {
    let [program, first, second, ..] = command else { return false };
    if first != "seat" || second != "run" {
        return false;
    }

    let path =
        if program.as_encoded_bytes().contains(&b'/') { ".".into() } else { env::var_os("PATH").unwrap_or_default() };
    let resolved = env::split_paths(&path).find_map(|folder| folder.join(program).canonicalize().ok());
    resolved.is_some() && resolved == env::current_exe().and_then(|own| own.canonicalize()).ok()
}
