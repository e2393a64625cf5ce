//! Signed positions: `journal checkpoint` prints one, and `journal verify --checkpoint` checks a journal against it.
//!
//! If the journal later has the same hashes at the position's record, its history has not been rewritten. There are two
//! hashes. `audit` covers the audit records. The digest also covers the bulk records, and can only be compared until
//! those of the position's day are deleted.

use std::path::Path;

use hex::FromHex as _;
use quartermaster_client::types::{JournalChain, SignedPosition};
use quartermaster_client::{Client, Request};
use quartermaster_core::codec::sha256::Hash;
use quartermaster_presentation::audit::{JournalHashes, Position};
use quartermaster_presentation::fields::name;
use serde_json::json;

use crate::print::{Field, Kind};
use crate::report::TIMEOUT;
use crate::{Context, Failure, Response, Server, blocking, files, print};

/// Maximum size of a position file, which contains a certificate and a few lines.
const MAX_POSITION_BYTES: usize = 64 << 10;

const FIELDS: [Field; 5] = [
    ("Verdict", "/verdict", Kind::Plain),
    ("Cluster", "/cluster_id", Kind::Plain),
    ("Signed", "/time", Kind::ExactTime),
    ("Digest", "/digest", Kind::Plain),
    ("Checked", "/checked", Kind::Plain),
];

pub(crate) async fn print(context: &Context, client: &Client) -> Result<(), Failure> {
    let signed = Response::<SignedPosition>::to(Request::signed_position(), client).await?;
    context.out.either(&signed.json, || signed.text.clone())
}

/// Reads a signed position in text or JSON form, and verifies it against `authority`, the CA's certificate in PEM.
pub(crate) fn read(file: &Path, authority: &str) -> Result<Position, Failure> {
    let text = files::read_text(file, MAX_POSITION_BYTES)?;
    let json: serde_json::Value = serde_json::from_str(&text).unwrap_or_default();
    Position::verify(json[name!(SignedPosition.text)].as_str().unwrap_or(&text), authority)
        .map_err(|reason| refused(file, reason))
}

/// Returns the failure for a file that does not verify. The reason is sanitized, because it may quote the file.
pub(crate) fn refused(file: &Path, reason: impl ToString) -> Failure {
    Failure::refused(format!("{}: {}", file.display(), print::plain(&reason.to_string())))
}

/// Checks the journal of the cluster, or of a stopped node, against a signed position.
pub(crate) async fn verify<S: Server>(context: &Context, file: &Path, data_dir: Option<&Path>) -> Result<(), Failure> {
    let position = read(file, &context.client.authority()?)?;
    let seq = position.seq;
    let hashes = match data_dir {
        Some(dir) => in_files::<S>(dir, seq).await?,
        None => in_cluster(context, &position).await?,
    };
    position.compare(hashes).map_err(|reason| {
        refused(file, reason)
            .hint("either history was rewritten, a restore lost records, or this is a different or older journal")
    })?;

    let checked = match (data_dir, hashes.and_then(|hashes| hashes.digest)) {
        (Some(_), Some(_)) => "all retained records, recomputed from their contents",
        (Some(_), None) => {
            "audit records, recomputed from their contents; the usage records of the position's day were deleted"
        }
        (None, Some(_)) => "audit records and the stored digest, as reported by the responding node",
        (None, None) => {
            "audit records, as reported by the responding node; the usage records of the position's day were deleted"
        }
    };

    let output = json!({
        "verdict": format!("unchanged up to record {seq}"), "cluster_id": position.cluster, "seq": seq,
        "time": position.time.to_string(), "digest": hex::encode(position.digest), "checked": checked,
    });
    context.out.one(&output, &FIELDS)
}

/// Recomputes the hashes at record `seq` from the files of a stopped node.
async fn in_files<S: Server>(data_dir: &Path, seq: u64) -> Result<Option<JournalHashes>, Failure> {
    let dir = data_dir.to_owned();
    // The length is a placeholder until the callback learns the total.
    let bar = print::bar(u64::MAX, "checking records");
    blocking(move || {
        let verified = S::verify_journal(&dir, Some(seq), |done, total| {
            bar.set_length(total);
            bar.set_position(done);
        });
        bar.finish_and_clear();
        Ok(verified?.requested_hashes)
    })
    .await
}

/// Asks the cluster for its hashes at a position. Returns `None` if its journal does not have that record.
async fn in_cluster(context: &Context, position: &Position) -> Result<Option<JournalHashes>, Failure> {
    let request = Request::journal_chain().query("seq", position.seq).waiting(TIMEOUT);
    let chain: JournalChain = context.client.connect()?.send(request).await?.read()?;
    if chain.cluster_id != *position.cluster {
        let id = print::plain(&chain.cluster_id);
        context.out.say(&format!(
            "note: this is cluster {id}; the position was signed before a restore, or by another cluster"
        ));
    }

    let audit = Hash::from_hex(&chain.audit)
        .map_err(|_not_hex| Failure::failed("invalid response: the head of the audit chain is missing"))?;
    Ok((chain.seq == position.seq)
        .then(|| JournalHashes { audit, digest: chain.digest.as_deref().and_then(|text| Hash::from_hex(text).ok()) }))
}
