//! Requests that wait for a seat or an etcd lock and release it at once, so that it passes along a queue.

use super::native::{Caller, field, framed, integer_field};
use super::{BenchError, Plan};

/// The body of a request that waits for the only seat of a type. Like `seat run`, it also asks for a token for the
/// session, which takes the cluster a second write.
pub(super) const CHECKOUT: &str = r#"{"type":"bench-handover","token":true,"queue":true,"wait_ms":20000}"#;

const LOCK_NAME: &str = "bench";
/// How long a lease outlasts the measurement, so that the queue can drain without renewals.
const LEASE_MARGIN_SECONDS: u64 = 300;

/// One of the clients that compete for an etcd lock.
pub(super) struct LockClient {
    lease: u64,
    unlock: Caller,
}

impl LockClient {
    /// Creates the lease by which etcd tells this client from the others.
    pub(super) async fn new(caller: &Caller, plan: &Plan, number: u64) -> Result<LockClient, BenchError> {
        // The id combines the run and the client, so that it is unique. It must not be 0, which lets etcd choose one.
        let lease = u64::from(plan.run) << 24 | (number + 1);

        // In a `LeaseGrantRequest`, field 1 is the TTL and field 2 is the ID.
        let request = framed(|message| {
            integer_field(message, 1, (plan.warm_up + plan.measured).as_secs() + LEASE_MARGIN_SECONDS);
            integer_field(message, 2, lease);
        });
        let grant = caller.with_method(plan, "/etcdserverpb.Lease/LeaseGrant")?;
        let (status, error) = grant.call(&request).await?;
        if status != 200 {
            return Err(BenchError::new("cannot create a lease", String::from_utf8_lossy(&error)));
        }

        Ok(LockClient { lease, unlock: caller.with_method(plan, "/v3lockpb.Lock/Unlock")? })
    }

    pub(super) fn lock_request(&self) -> Vec<u8> {
        // In a `LockRequest`, field 1 is the name and field 2 is the lease.
        framed(|message| {
            field(message, 1, LOCK_NAME.as_bytes());
            integer_field(message, 2, self.lease);
        })
    }

    pub(super) async fn unlock(&self) -> Result<(u16, Vec<u8>), BenchError> {
        // etcd derives the holder's key from its lease, so the response to the lock request need not be parsed.
        let key = format!("{LOCK_NAME}/{:x}", self.lease);
        self.unlock.call(&framed(|message| field(message, 1, key.as_bytes()))).await
    }
}
