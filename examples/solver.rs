//! A licensed program. It runs until its standard input is closed. docs/guides/vendors.md explains it step by step.
//!
//!     cargo run -p quartermaster-client --example solver
//!
//! `SOLVER_SERVERS` is a comma-separated list of node URLs. `SOLVER_TOKEN` and `SOLVER_CA` are the paths of an API token
//! and of the cluster's CA certificate. To run offline, set `SOLVER_PROOF` to the saved proof of a borrowed seat.

use std::error::Error;
use std::io::Write as _;
use std::process::ExitCode;
use std::{env, fs, io};

use quartermaster_client::{Client, ClientConfig, Credential, Expected, Program, SeatRequest, Secret};

/// The private half of this key is in the repository, so anybody can license this example. Create your own.
const ISSUER: &str = include_str!("example-issuer.pem.pub");
const RELEASED: &str = "2026-12-01";
const SEAT_TYPE: &str = "solver";

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let ended = match env::var("SOLVER_PROOF") {
        Ok(file) => with_borrowed_seat(&file).await,
        Err(_) => with_seat().await,
    };
    ended.inspect_err(|error| eprintln!("solver: {error}")).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

async fn with_seat() -> Result<(), Box<dyn Error>> {
    let setting = |name| env::var(name).map_err(|error| format!("{name}: {error}"));
    let mut config = ClientConfig::new(setting("SOLVER_SERVERS")?.split(','));
    config.credential = Credential::Bearer(Secret::new(&fs::read_to_string(setting("SOLVER_TOKEN")?)?));
    config.ca_pem = env::var("SOLVER_CA").ok().map(fs::read).transpose()?;

    let request = SeatRequest::licensed(SEAT_TYPE, Program::new(ISSUER, RELEASED)?);
    let mut seat = Client::new(config)?.take_seat(request).await?;
    let ended = tokio::select! {
        solved = solve(seat.has_feature("gpu")) => solved,
        loss = seat.lost() => Err(loss.into()),
    };
    let released = seat.release().await;
    ended.and(released.map_err(Into::into))
}

async fn with_borrowed_seat(file: &str) -> Result<(), Box<dyn Error>> {
    // Use any machine identifier that your program can read and that its user cannot easily change.
    let machine = fs::read_to_string("/proc/sys/kernel/hostname")?;
    let expected = Expected::borrowed(SEAT_TYPE, machine.trim());
    let verified = Program::new(ISSUER, RELEASED)?.verify(&fs::read(file)?, &expected)?;
    tokio::time::timeout(verified.valid_for, solve(verified.features.contains("gpu")))
        .await
        .unwrap_or_else(|_elapsed| Err("the borrowed seat has ended".into()))
}

/// Stands in for the program's real work.
async fn solve(with_gpu: bool) -> Result<(), Box<dyn Error>> {
    writeln!(io::stdout(), "solving {} a GPU", if with_gpu { "with" } else { "without" })?;
    let (done, is_done) = tokio::sync::oneshot::channel();
    std::thread::spawn(|| done.send(io::copy(&mut io::stdin(), &mut io::sink())));
    is_done.await??;
    Ok(())
}
