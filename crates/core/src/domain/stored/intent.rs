//! The encoding of intents. The first byte selects the format: a plain intent, an intent followed by its
//! origin, or a batch of usage reports.

use bytes::Bytes;
use serde::Serialize;

use crate::codec;
use crate::domain::account::user::Actor;
use crate::domain::command::{Class, Command, IdempotencyKey, Intent, IntentId};
use crate::domain::engine::ledger::known_rules;
use crate::domain::engine::origin::Origin;
use crate::domain::rules::Rules;
use crate::domain::usage::batch::{BATCH_FORMAT, ReportBatch};

/// A borrowed [`Intent`]. The fields must stay in the same order, so that both have the same encoding.
#[derive(Serialize)]
struct IntentRef<'a> {
    id: IntentId,
    actor: &'a Actor,
    key: Option<&'a IdempotencyKey>,
    command: &'a Command,
}

/// The format number of an encoded intent, except for usage reports.
const INTENT_FORMAT: u8 = 1;
/// The format number of an intent that is followed by its [`Origin`].
const ORIGIN_FORMAT: u8 = 4;
/// The format number of an agent's usage reports, which are otherwise encoded like [`BATCH_FORMAT`].
const AGENT_BATCH_FORMAT: u8 = 6;

impl Intent {
    /// Encodes the intent for the given rules version, so that the accepting node can send it to the leader.
    #[must_use]
    pub fn encode(&self, rules: Rules) -> Bytes {
        Intent::encode_parts(rules, self.id, &self.actor, self.key.as_ref(), &self.command, self.origin.as_deref())
    }

    /// Like [`Intent::encode`], but from borrowed parts.
    #[must_use]
    pub fn encode_parts(
        rules: Rules,
        id: IntentId,
        actor: &Actor,
        key: Option<&IdempotencyKey>,
        command: &Command,
        origin: Option<&Origin>,
    ) -> Bytes {
        // The reports are already encoded, so they are copied instead of being passed through serde.
        if let Command::ReportUsage { reports } = command {
            let format = if reports.is_from_agent { AGENT_BATCH_FORMAT } else { BATCH_FORMAT };
            let write = |to: &mut Vec<u8>| {
                codec::encode_into(format, &(id, actor, key), to);
                reports.put(to);
            };
            return codec::with_written(write, Bytes::copy_from_slice);
        }

        let parts = IntentRef { id, actor, key, command };
        // Version 0.1 cannot decode an origin. It is also only needed for audit records, which the journal keeps
        // forever.
        let keeps_origin = rules.has_record_details() && command.kind().class() == Class::Audit;
        Bytes::from(match origin {
            Some(origin) if keeps_origin => codec::encode(ORIGIN_FORMAT, &(parts, origin)),
            Some(_) | None => codec::encode(INTENT_FORMAT, &parts),
        })
    }

    /// Decodes an intent.
    ///
    /// # Errors
    /// Returns an error if the bytes are not an intent, or if the intent adopts a rules version that this build does
    /// not support.
    pub fn decode(bytes: &[u8]) -> Result<Intent, codec::Malformed> {
        let intent: Intent = match bytes.first() {
            Some(&format @ (BATCH_FORMAT | AGENT_BATCH_FORMAT)) => {
                let ((id, actor, key), rest) = codec::decode_front(format, bytes)?;
                let command = Command::ReportUsage { reports: ReportBatch::take(rest, format == AGENT_BATCH_FORMAT)? };
                return Ok(Intent { id, actor, key, command, origin: None });
            }
            Some(&ORIGIN_FORMAT) => {
                let (intent, origin): (Intent, Box<Origin>) = codec::decode(ORIGIN_FORMAT, bytes)?;
                Intent { origin: Some(origin), ..intent }
            }
            _ => codec::decode(INTENT_FORMAT, bytes)?,
        };

        // A build that does not support the new rules must stop here, before it applies anything under them.
        if let Command::UpgradeRules { rules } = intent.command {
            known_rules(rules)?;
        }
        Ok(intent)
    }
}
