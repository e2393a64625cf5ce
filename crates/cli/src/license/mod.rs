//! `license`: signs and inspects licenses offline, and manages a cluster's installed licenses.
//!
//! The field `issue` is the id of a license's series, and the *issue number* counts its revisions.

mod accept;
mod add;
mod batch;
pub(super) mod group;
pub(super) mod help;
pub(super) mod import;
mod issue;
mod issuer;
pub(super) mod key;
pub(super) mod message;
pub(super) mod mix;
mod request_body;
pub(super) mod stack;
pub(super) mod summary;
pub(super) mod vendor;

use std::path::PathBuf;

use clap::{Subcommand, ValueEnum};
use help::{EXAMPLES, SIGN_EXAMPLES};
use quartermaster_client::{Client, Request, types};
use quartermaster_core::domain::license::issuer_key::Algorithm;
use quartermaster_core::domain::license::{Format, License};
use quartermaster_core::domain::name::Map;
use quartermaster_core::domain::time::{Moment, NEVER};
use quartermaster_presentation::convert::term;
use quartermaster_presentation::fields::pointer;
use quartermaster_presentation::{columns, vendors};
use quartermaster_signing::keys::{MAX_KEY_BYTES, SigningKey};
use quartermaster_signing::vendor::VendorLicense;
use quartermaster_signing::{self as signing, FORMATS, MAX_DOCUMENT_BYTES, Signature, Verdict};
use serde_json::{Value, json};
use summary::{say_other_terms, table};

use super::dry_run::replay::Replay;
use super::new_credential::keep_if_shown;
use super::print::{self, Field, Kind};
use super::{Context, Failure, Response, files, labels, now, status, warnings};

#[derive(Debug, Clone, Copy, ValueEnum)]
pub(super) enum KeyKind {
    Ed25519,
    Rsa,
}

#[derive(Debug, Subcommand)]
#[command(after_help = EXAMPLES)]
pub(super) enum LicenseCommand {
    /// Sign and install your own license for a quota or seats, or copies of your vendors' licenses
    Issue(issue::Issue),
    /// Create an issuer's key pair (offline)
    Keygen {
        /// Key algorithm; only the elastic format needs rsa
        #[arg(long, default_value = "ed25519")]
        algorithm: KeyKind,
        /// Output file for the private key; must not exist
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
        /// Output file for the public key [default: the private key's path plus .pub]
        #[arg(long, value_name = "FILE")]
        public: Option<PathBuf>,
    },
    /// Sign a license (offline)
    #[command(after_help = SIGN_EXAMPLES)]
    Sign {
        /// License format: native, splunk, elastic, redis, immuta or nuix
        #[arg(long, default_value = "native", value_name = "FORMAT", value_parser = format)]
        format: Format,
        /// The issuer's private key, in PKCS#8 PEM format
        #[arg(long, value_name = "FILE")]
        key: PathBuf,
        /// TOML or JSON file with the license's claims, or - for standard input
        #[arg(long, value_name = "FILE")]
        claims: PathBuf,
        /// Write the complete body of the request that installs the license through the format's API
        #[arg(long)]
        request_body: bool,
        /// Output file [default: standard output]
        #[arg(long, value_name = "FILE")]
        out: Option<PathBuf>,
    },
    /// Inspect a license file (offline); exits with 6 if it is invalid
    Inspect {
        /// License file, or - for standard input
        file: PathBuf,
        /// Issuer's public key to verify the signature with (repeatable)
        #[arg(long, value_name = "FILE")]
        key: Vec<PathBuf>,
    },
    /// Install licenses
    Add {
        /// License files, or - for standard input
        #[arg(required = true)]
        files: Vec<PathBuf>,
        #[command(flatten)]
        replay: Replay,
        /// Remove this installed license in the same step, so that the two never count together (repeatable)
        #[arg(long, value_name = "ID")]
        instead_of: Vec<String>,
    },
    /// Create a built-in license, which does not require an issuer
    Grant {
        /// One of splunk_free, splunk_forwarder, splunk_trial, elastic_basic or elastic_trial
        grant: String,
    },
    /// List licenses
    #[command(visible_alias = "ls")]
    List,
    /// Show a license
    Show {
        /// License name, label, ID or ID prefix
        id: String,
    },
    /// Accept the drop at a license's expiry, so that it causes no warning
    AcceptExpiry(accept::AcceptExpiry),
    /// Remove a license
    #[command(visible_alias = "rm", aliases = ["delete"])]
    Remove {
        /// License name, label, ID or ID prefix
        id: String,
        /// Skip the confirmation prompt
        #[arg(short, long)]
        yes: bool,
        #[command(flatten)]
        replay: Replay,
    },
    /// Remove a license and prevent it from ever being installed again
    Revoke {
        /// License name, label or ID; use the full ID if the license is not installed
        id: String,
        /// Also revoke all other revisions in the license's series
        #[arg(long)]
        series: bool,
        /// Skip the confirmation prompt
        #[arg(short, long)]
        yes: bool,
        #[command(flatten)]
        replay: Replay,
    },
    /// Print a license file exactly as it was installed
    Text {
        /// License name, label, ID or ID prefix
        id: String,
    },
}

/// Returns the JSON pointer to a field of a license's first term, assuming that it is a volume.
macro_rules! volume {
    ($field:ident) => {{
        // This stops the build if a volume has no such field.
        const _: fn(&types::Term) -> bool = |term| matches!(term, types::Term::Volume { $field: _exists, .. });
        concat!("/terms/0/", stringify!($field))
    }};
}

const COLUMNS: [Field; 12] = [
    ("ID", pointer!(License.id), Kind::Short),
    ("LABEL", pointer!(License.label), Kind::Plain),
    ("FORMAT", pointer!(License.format), Kind::Plain),
    ("STATE", pointer!(License.state), Kind::Plain),
    ("STACK", volume!(stack), Kind::Plain),
    ("QUOTA", volume!(quota_bytes), Kind::ExactBytes),
    ("STARTS", pointer!(License.starts), Kind::Plain),
    ("EXPIRES", pointer!(License.expires), Kind::Plain),
    ("AMOUNT", "/amount", Kind::Plain),
    ("UNIT", "/unit", Kind::Plain),
    ("GRANTS", "/grants", Kind::Plain),
    ("ACCEPTED BY", "/accepted_by", Kind::Plain),
];

const FIELDS: [Field; 19] = [
    ("Id", pointer!(License.id), Kind::Plain),
    ("Label", pointer!(License.label), Kind::Plain),
    ("Owner", pointer!(License.owner), Kind::Plain),
    ("Format", pointer!(License.format), Kind::Plain),
    ("Kind", pointer!(License.kind), Kind::Plain),
    ("State", pointer!(License.state), Kind::Plain),
    ("Key", pointer!(License.key), Kind::Plain),
    ("Series", pointer!(License.issue), Kind::Plain),
    ("Created", pointer!(License.created), Kind::Time),
    ("Starts", pointer!(License.starts), Kind::Time),
    ("Expires", pointer!(License.expires), Kind::Time),
    ("Installed", pointer!(License.installed), Kind::Time),
    ("Group", volume!(group), Kind::Plain),
    ("Stack", volume!(stack), Kind::Plain),
    ("Quota", volume!(quota_bytes), Kind::ExactBytes),
    ("Max violations", volume!(max_violations), Kind::Plain),
    ("Window in days", volume!(window_days), Kind::Plain),
    ("Features", volume!(features), Kind::Plain),
    ("Sourcetypes", volume!(sourcetypes), Kind::Plain),
];

impl LicenseCommand {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        match self {
            LicenseCommand::Issue(issue) => issue.run(context).await,
            LicenseCommand::Keygen { algorithm, out, public } => keygen(context, algorithm, out, public),
            LicenseCommand::Sign { format, key, claims, request_body, out } => {
                let key = SigningKey::from_pem(&files::read_pem(&key, MAX_KEY_BYTES)?)?;
                let claims = files::read_text(&claims, MAX_DOCUMENT_BYTES)?;
                let claims = vendor::claims(&claims, format)?;
                let mut document = signing::sign(format, &key, claims, now())?;
                warn_of_missing_workers(&document);

                if request_body {
                    document = request_body::wrap(document, format);
                }
                match out {
                    Some(path) => files::write(&path, document.as_bytes())?,
                    None => context.out.document(&document)?,
                }
                if request_body {
                    context.out.say(&format!("send this body with {}", request_body::request(format)));
                }
                Ok(())
            }
            LicenseCommand::Inspect { file, key } => inspect(context, file, key),
            LicenseCommand::Add { files, replay, instead_of } if replay.is_requested() => {
                replay_with(context, &files, replay, instead_of).await
            }
            LicenseCommand::Add { files, instead_of, .. } => add::run(context, files, instead_of).await,
            LicenseCommand::Grant { grant } => {
                let request = Request::grant_license(&types::GrantRequest { grant });
                context.out.one(&context.client.connect()?.send(request).await?.json()?, &FIELDS)
            }
            LicenseCommand::List => {
                let request = Request::licenses().query("all", true);
                let page = Response::<types::Page<types::License>>::to(request, &context.client.connect()?).await?;
                if context.out.is_table() {
                    // `unused` is only set on the cluster's initial built-in license.
                    context
                        .out
                        .if_empty("no licenses found")
                        .either(&page.json, || table(page.items.iter().filter(|license| !license.unused)))
                } else if context.out.is_json() {
                    context.out.list(&page.json, &COLUMNS)
                } else {
                    let rows: Vec<Value> = page.items.iter().map(summary::csv_row).collect();
                    context.out.of(columns::LICENSES).list(&json!({"items": rows}), &COLUMNS)
                }
            }
            LicenseCommand::Show { id } => show(context, id).await,
            LicenseCommand::AcceptExpiry(accept) => accept.run(context).await,
            LicenseCommand::Remove { id, yes, replay } => {
                context.client.confirm_if_signed_in(&format!("remove license {id}?"), yes || replay.is_requested())?;
                let client = context.client.connect()?;
                let id = labels::license(&client, id).await?;
                let request = Request::remove_license(&id);
                replay.send_and_say(context, client, request, &format!("removed license {id}")).await
            }
            LicenseCommand::Revoke { id, series, yes, replay } => {
                let client = context.client.connect()?;
                let id = labels::license(&client, id).await?;
                context.client.confirm(&format!("revoke license {id} permanently?"), yes || replay.is_requested())?;
                let request = Request::revoke_license(&id, series);
                replay.send_and_say(context, client, request, &format!("revoked license {id}")).await
            }
            LicenseCommand::Text { id } => {
                let client = context.client.connect()?;
                let id = labels::license(&client, id).await?;
                context.out.document(&client.send(Request::license_text(&id)).await?.text())
            }
        }
    }
}

/// Prints an installed license, and how much is in use of what it adds to.
async fn show(context: &Context, name: String) -> Result<(), Failure> {
    let client = context.client.connect()?;
    let id = labels::license(&client, name).await?;
    let license = Response::<types::License>::to(Request::license(&id), &client).await?;
    let request = Request::license_use().query("license", &id);
    let in_use = status::part::<types::Page<types::LicensedUse>>(&client, request).await?;

    let mut output = license.json.clone();
    let mut fields = FIELDS.to_vec();
    output["display_name"] = license.display_name().into();
    if context.out.is_table() && license.display_name() != license.label {
        fields.insert(1, ("Name", "/display_name", Kind::Plain));
    }

    if context.out.is_table() && license.superseded_by.is_some() {
        fields.push(("Superseded by", pointer!(License.superseded_by), Kind::Short));
    }
    if context.out.is_table() && license.acceptance.is_some() {
        fields.push(("Expiry accepted by", "/acceptance/user", Kind::Plain));
    }

    let rows = in_use.as_ref().map_or(&[][..], |page| &page.items);
    if !context.out.is_table() {
        output["license_use"] = json!(in_use.as_ref().map(|page| &page.items));
    } else if !rows.is_empty() {
        output["license_use"] = Vec::from_iter(rows.iter().map(|row| &*row.text)).join("; ").into();
        fields.push(("In use", "/license_use", Kind::Plain));
    }
    print_license(context, output, fields, &license.terms)
}

/// Prints a license's fields and terms. The issue number is a term, but tables show it next to the series.
fn print_license(
    context: &Context,
    mut license: Value,
    mut fields: Vec<Field>,
    terms: &[types::Term],
) -> Result<(), Failure> {
    for term in terms {
        if context.out.is_table()
            && let types::Term::Issue { number, .. } = term
        {
            license["issue_number"] = json!(number);
            let series = fields.iter().position(|(_, at, _)| *at == pointer!(License.issue));
            fields.insert(series.map_or(0, |index| index + 1), ("Issue", "/issue_number", Kind::Plain));
        }
    }

    // The default features of a native license only matter to Splunk's API, so a table omits them.
    if context.out.is_table() && vendors::hides_features(license["format"].as_str().unwrap_or_default(), terms) {
        fields.retain(|(_, at, _)| *at != volume!(features));
    }
    context.out.one(&license, &fields)?;
    say_other_terms(terms);
    Ok(())
}

/// Warns if a license has fewer workers than seats, because each seat needs one. The signed document is checked instead
/// of the claims, whose names differ between formats.
fn warn_of_missing_workers(document: &str) {
    let Ok(license) = signing::inspect(document, &Map::new()).and_then(|verdict| verdict.license) else { return };
    for grant in license.seat_grants().filter(|grant| (1..grant.count).contains(&grant.workers)) {
        warnings::warn(&format!(
            "seat type {} has fewer workers than seats; each seat needs a worker, so only {} of its {} seats can be \
             used at the same time",
            grant.seat_type, grant.workers, grant.count
        ));
    }
}

fn format(text: &str) -> Result<Format, String> {
    let known = FORMATS.iter().find(|(name, _)| *name == text).map(|(_, format)| *format);
    let names = FORMATS.map(|(name, _)| name).join(", ");
    known.ok_or_else(|| format!("unknown format; expected one of: {names}"))
}

fn keygen(context: &Context, kind: KeyKind, out: PathBuf, public: Option<PathBuf>) -> Result<(), Failure> {
    let algorithm = match kind {
        KeyKind::Ed25519 => Algorithm::Ed25519,
        KeyKind::Rsa => Algorithm::Rsa2048,
    };
    let public = public.unwrap_or_else(|| {
        let mut name = out.clone().into_os_string();
        name.push(".pub");
        name.into()
    });
    let key = SigningKey::generate(algorithm)?;
    let public_key = key.public()?;
    let private_pem = key.to_pem()?;

    let output = json!({ "id": public_key.id().as_str(), "private_key_file": out, "public_key_file": public });
    let fields: [Field; 3] = [
        ("Id", "/id", Kind::Plain),
        ("Private key", "/private_key_file", Kind::Plain),
        ("Public key", "/public_key_file", Kind::Plain),
    ];

    // A failure leaves neither file. A stray public key could be taken for that of an older private key, and be trusted.
    let is_private = false;
    files::write_new(&public, public_key.to_pem().as_bytes(), is_private)?;
    let is_private = true;
    let written = files::write_new(&out, private_pem.as_bytes(), is_private);

    // Each `keep_if_shown` removes its file if the result that it gets is a failure.
    let written_and_shown = written.and_then(|()| keep_if_shown(&out, context.out.one(&output, &fields)));
    keep_if_shown(&public, written_and_shown)?;
    context.out.say("keep the private key offline; to trust the public key, run: quartermaster key trust FILE");
    Ok(())
}

fn inspect(context: &Context, file: PathBuf, key_files: Vec<PathBuf>) -> Result<(), Failure> {
    let text = files::read_license(&file, MAX_DOCUMENT_BYTES)?;
    let keys = key_files.iter().map(|path| key::read_public(path, None)).collect::<Result<Vec<_>, Failure>>()?;
    let keys: Map<_, _> = keys.into_iter().map(|key| (key.id.clone(), key)).collect();

    // A file that is not valid here may be a vendor's own license, whose signature cannot be checked.
    let verdict = match (signing::inspect(&text, &keys), VendorLicense::recognize(&text)) {
        (Err(_), Some(license)) => return vendor::inspect(context, &file.display().to_string(), &license),
        (Ok(verdict), Some(license)) if !verdict.is_valid() => {
            let note = signing::LicenseError::Vendor(license.format);
            print::say(&format!("unverified: {note}\n  hint: {}", note.hint()));
            verdict
        }
        (Ok(verdict), _) => verdict,
        (Err(error), None) => return Err(vendor::diagnose(&text, error.code()).unwrap_or_else(|| error.into())),
    };

    let mut output = verdict_json(&file.display().to_string(), &verdict, now());
    let has_other_signer = verdict.signature == Signature::NotChecked && !keys.is_empty();
    if has_other_signer {
        output["signature"] = format!("not signed by any of the given keys: the stated key is {}", verdict.key).into();
        output["verdict"] = "license is not valid with the given keys".into();
    }

    const HEAD: [Field; 5] = [
        ("Source", "/source", Kind::Plain),
        ("Format", "/format", Kind::Plain),
        ("Key", "/key", Kind::Plain),
        ("Signature", "/signature", Kind::Plain),
        ("Problem", "/problem", Kind::Plain),
    ];
    let mut fields: Vec<Field> = HEAD.to_vec();
    fields.extend(FIELDS.iter().filter(|(head, ..)| !matches!(*head, "Key" | "Format")));
    fields.push(("Verdict", "/verdict", Kind::Plain));
    print_license(context, output, fields, &verdict.license.as_ref().map_or_default(terms))?;

    if has_other_signer {
        return Err(Failure::refused("the license is not signed by any of the given keys"));
    }
    match verdict.signature {
        Signature::Valid { .. } | Signature::NotChecked if verdict.license.is_ok() => Ok(()),
        _ => Err(Failure::refused("a cluster would reject this license")),
    }
}

fn verdict_json(source: &str, verdict: &Verdict, now: Moment) -> Value {
    let mut output = verdict.license.as_ref().map_or_else(|_| json!({}), license_json);
    output["source"] = source.into();
    output["format"] = signing::format_name(verdict.format).into();
    output["key"] = verdict.key.as_str().into();
    output["signature"] = match &verdict.signature {
        Signature::Valid { label } => format!("valid, by {label}").into(),
        Signature::Invalid => "not valid: the document was modified".into(),
        Signature::NotChecked => "not checked: pass the issuer's public key with --key".into(),
    };
    output["verdict"] = match (&verdict.signature, &verdict.license) {
        (Signature::Invalid, _) | (_, Err(_)) => "license is not valid".into(),
        (signature, Ok(license)) => {
            let outcome = if *signature == Signature::NotChecked { "license may be valid" } else { "license is valid" };
            format!("{outcome}, {}", validity(license, now)).into()
        }
    };
    if let Err(problem) = &verdict.license {
        output["problem"] = problem.to_string().into();
    }
    output
}

fn validity(license: &License, now: Moment) -> String {
    if license.expires <= now {
        format!("expired {} ago", print::duration_text(license.expires, now))
    } else if license.starts > now {
        format!("not yet active, starts in {}", print::duration_text(now, license.starts))
    } else if license.expires == NEVER {
        "active, never expires".to_owned()
    } else {
        format!("active, expires in {}", print::duration_text(now, license.expires))
    }
}

/// Converts a license that is not installed to JSON, with the API's field names.
fn license_json(license: &License) -> Value {
    json!({
        "id": hex::encode(license.id),
        "label": license.label.as_str(),
        "owner": license.owner.as_str(),
        "kind": license.kind.as_str(),
        "issue": license.issue.as_str(),
        "created": print::moment(license.created),
        "starts": print::moment(license.starts),
        "expires": (license.expires != NEVER).then(|| print::moment(license.expires)),
        "terms": terms(license),
    })
}

fn terms(license: &License) -> Vec<types::Term> {
    license.terms.iter().map(term).collect()
}

/// Resolves the values of `--instead-of`.
async fn replaced_ids(client: &Client, names: Vec<String>) -> Result<Vec<String>, Failure> {
    let mut ids = Vec::new();
    for name in names {
        ids.push(labels::license(client, name).await?);
    }
    Ok(ids)
}

/// Returns the request that installs a license, instead of the `replaced` ones if there are any.
pub(super) fn install_request(document: Vec<u8>, replaced: &[String]) -> Request {
    if replaced.is_empty() { Request::install_license(document) } else { Request::replace_licenses(replaced, document) }
}

/// Replays past usage with an additional license, or with one that replaces another.
async fn replay_with(
    context: &Context,
    files: &[PathBuf],
    replay: Replay,
    instead_of: Vec<String>,
) -> Result<(), Failure> {
    let [file] = files else { return Err(Failure::usage("--replay accepts only one license file")) };
    let client = context.client.connect()?;
    let document = files::read(file, MAX_DOCUMENT_BYTES)?;
    let request = if let [name] = instead_of.as_slice() {
        // Unlike a real replacement, this also works for a license that starts later.
        Request::install_license(document).query("instead_of", labels::license(&client, name.clone()).await?)
    } else {
        install_request(document, &replaced_ids(&client, instead_of).await?)
    };
    replay.send(context, client, request, |_| Ok(())).await
}
