//! The networks and proxies between a client and the cluster.

use std::future::pending;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use futures_util::FutureExt as _;
use parking_lot::{Mutex, MutexGuard};
use quartermaster_client::environment::{Environment, Exchange, Failure};
use quartermaster_client::{Client, ClientConfig, Credential, Secret};
use tokio::time::{Instant, sleep, sleep_until};

use crate::{Cluster, Message};

/// The addresses that a client knows. Nothing ever connects to them.
pub const ADDRESSES: [&str; 3] = ["http://127.0.0.1:1", "http://127.0.0.1:2", "http://127.0.0.1:3"];

/// Maximum delay of a request or a response. It exceeds the client's default timeout.
const MAX_DELAY_MS: u64 = 20_000;
/// The statuses that mean something to a client. Half of a proxy's responses have one of these.
const COMMON_STATUSES: [u16; 12] = [200, 204, 400, 401, 403, 404, 409, 429, 500, 502, 503, 504];
/// A proxy's own responses. The last has the form of errors that many API gateways use, which resembles ours.
const BODIES: [&str; 5] = [
    "",
    "404 page not found\n",
    "<html><body>Down for maintenance</body></html>",
    r#"{"message":"no route"}"#,
    r#"{"error":{"code":"not_found","message":"no route"}}"#,
];

/// What happens to a request instead of a prompt response from a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    ConnectionRefused,
    /// The connection is accepted and closed, as by a load balancer without a backend.
    ConnectionClosed,
    ConnectTimeout,
    Dropped,
    /// The request arrives after this many milliseconds, and its response is lost.
    LateRequest(u64),
    LateResponse(u64),
    /// The request is served, and a copy arrives after this many milliseconds.
    Repeated(u64),
    BrokenAfterWrite,
    /// A proxy responds in its own name.
    Proxy {
        status: u16,
        after_write: bool,
    },
}

impl Fault {
    pub fn random(random: &mut fastrand::Rng) -> Fault {
        let delay_ms = random.u64(..MAX_DELAY_MS);
        let common = COMMON_STATUSES[random.usize(..COMMON_STATUSES.len())];
        match random.u8(..14) {
            0 => Fault::ConnectionRefused,
            1 => Fault::ConnectionClosed,
            2 => Fault::ConnectTimeout,
            3 => Fault::Dropped,
            4 => Fault::LateRequest(delay_ms),
            5 => Fault::LateResponse(delay_ms),
            6 => Fault::Repeated(delay_ms),
            7 => Fault::BrokenAfterWrite,
            8..11 => Fault::Proxy { status: common, after_write: random.bool() },
            _ => Fault::Proxy { status: random.u16(200..600), after_write: random.bool() },
        }
    }
}

/// A request that was sent while the cluster was up.
#[derive(Debug)]
pub struct Sent {
    pub at_ms: u64,
    /// The method and the path.
    pub line: String,
    pub fault: Option<Fault>,
}

/// The path from one host to the cluster. It is reliable until faults are set.
pub struct Path {
    state: Mutex<PathState>,
}

struct PathState {
    cluster: Arc<Cluster>,
    random: fastrand::Rng,
    fault_percent: u8,
    lasting: [Option<Fault>; ADDRESSES.len()],
    /// Requests that are still under way, with their times of arrival.
    late: Vec<(u64, Message)>,
    trace: Vec<Sent>,
    clock_lag_ms: u64,
    is_announced: bool,
    says_next: bool,
}

impl Path {
    pub fn new(cluster: &Arc<Cluster>, seed: u64) -> Arc<Path> {
        let state = PathState {
            cluster: cluster.clone(),
            random: fastrand::Rng::with_seed(seed),
            fault_percent: 0,
            lasting: Default::default(),
            late: Vec::new(),
            trace: Vec::new(),
            clock_lag_ms: 0,
            is_announced: false,
            says_next: false,
        };
        Arc::new(Path { state: Mutex::new(state) })
    }

    fn lock(&self) -> MutexGuard<'_, PathState> {
        self.state.lock()
    }

    /// Returns a client with default settings that knows the first `addresses` of [`ADDRESSES`].
    pub fn client(self: &Arc<Path>, addresses: usize, token: &str) -> Client {
        let mut config = ClientConfig::new(ADDRESSES[..addresses].iter().copied());
        config.credential = Credential::Bearer(Secret::new(token));
        Client::in_environment(config, self.clone()).expect("the configuration is valid")
    }

    /// Makes [`ADDRESSES`] those that the nodes announce. Otherwise, they are those of load balancers.
    pub fn announce_addresses(&self) {
        self.lock().is_announced = true;
    }

    /// Tells a waiting client that it only waits for the next free seat, whatever the real reason is.
    pub fn always_say_next(&self) {
        self.lock().says_next = true;
    }

    /// Gives this share of the requests a random fault.
    pub fn set_fault_percent(&self, percent: u8) {
        self.lock().fault_percent = percent;
    }

    /// Gives every request to each of the addresses the same fault, or ends that.
    pub fn set_lasting_faults(&self, faults: [Option<Fault>; ADDRESSES.len()]) {
        self.lock().lasting = faults;
    }

    /// Sets the host's wall clock back.
    pub fn lose_time(&self, ms: u64) {
        self.lock().clock_lag_ms += ms;
    }

    /// Returns the requests since the last call.
    pub fn take_trace(&self) -> Vec<Sent> {
        std::mem::take(&mut self.lock().trace)
    }

    /// Delivers the late requests that are due. Call it within a Tokio runtime, after moving the cluster's clock.
    pub fn deliver_late_requests(&self) {
        let PathState { cluster, late, .. } = &mut *self.lock();
        for (_, message) in late.extract_if(.., |(at, _)| *at <= cluster.now_ms()) {
            if cluster.is_up() {
                // Nobody waits for the response, so a long poll ends after its write.
                drop(tokio::task::unconstrained(cluster.serve(message)).now_or_never());
            }
        }
    }

    /// Decides the fate of a request to an address.
    fn next_fault(&self, address: usize, message: &Message) -> Option<Fault> {
        let PathState { cluster, random, fault_percent, lasting, late, trace, .. } = &mut *self.lock();
        let mut fault = lasting.get(address).copied().flatten();
        if fault.is_none() && random.u8(..100) < *fault_percent {
            fault = Some(Fault::random(random));
        }

        if !cluster.is_up() {
            return match fault {
                Some(Fault::Proxy { status, .. }) => Some(Fault::Proxy { status, after_write: false }),
                Some(Fault::ConnectionClosed | Fault::ConnectTimeout | Fault::Dropped) => fault,
                _ => Some(Fault::ConnectionRefused),
            };
        }

        if let Some(Fault::LateRequest(ms) | Fault::Repeated(ms)) = fault {
            late.push((cluster.now_ms() + ms, message.clone()));
        }
        trace.push(Sent { at_ms: cluster.now_ms(), line: format!("{} {}", message.method, message.path), fault });
        fault
    }

    async fn carry(&self, address: usize, message: Message, connect_by: Instant) -> Result<reqwest::Response, Failure> {
        let fault = self.next_fault(address, &message);
        match fault {
            Some(Fault::ConnectionRefused) => return Err(Failure::NotConnected("connection refused".to_owned())),
            Some(Fault::ConnectionClosed) => {
                return Err(Failure::NotConnected("the server closed the connection".to_owned()));
            }
            Some(Fault::ConnectTimeout) => {
                sleep_until(connect_by).await;
                return Err(Failure::ConnectTimedOut("timed out while connecting".to_owned()));
            }
            Some(Fault::Dropped | Fault::LateRequest(_)) => return pending().await,
            Some(Fault::Proxy { status, after_write: false }) => return Ok(self.proxy_response(status)),
            _ => {}
        }

        let cluster = self.lock().cluster.clone();
        let mut response = cluster.serve(message).await;
        // A cluster in memory has only one member.
        if self.lock().is_announced
            && let Some(nodes) = response.headers_mut().get_mut("quartermaster-nodes")
        {
            *nodes = ADDRESSES.join(" ").parse().expect("a header");
        }
        if self.lock().says_next {
            let falsify =
                |body: Bytes| String::from_utf8_lossy(&body).replace(r#""reason":"#, r#""reason":"in_use","real":"#);
            response = response.map(|body| falsify(body).into());
        }
        if fault == Some(Fault::BrokenAfterWrite) || !cluster.is_up() {
            return Err(Failure::Interrupted("the server closed the connection".to_owned()));
        }

        match fault {
            Some(Fault::Proxy { status, .. }) => return Ok(self.proxy_response(status)),
            Some(Fault::LateResponse(ms)) => sleep(Duration::from_millis(ms)).await,
            _ => {}
        }
        Ok(response.into())
    }

    fn proxy_response(&self, status: u16) -> reqwest::Response {
        let body = BODIES[self.lock().random.usize(..BODIES.len())];
        hyper::Response::builder().status(status).body(body).expect("the status is valid").into()
    }
}

impl Environment for Path {
    fn send(&self, request: reqwest::Request, connect_by: Instant) -> Exchange<'_> {
        let url = request.url();
        let message = Message {
            method: request.method().clone(),
            path: url.path().to_owned(),
            query: url.query().unwrap_or_default().to_owned(),
            headers: request.headers().clone(),
            body: Bytes::copy_from_slice(request.body().and_then(reqwest::Body::as_bytes).unwrap_or_default()),
        };
        let address = usize::from(url.port().expect("every address has a port")) - 1;
        Box::pin(self.carry(address, message, connect_by))
    }

    fn wall_clock(&self) -> SystemTime {
        let state = self.lock();
        UNIX_EPOCH + Duration::from_millis(state.cluster.now_ms() - state.clock_lag_ms)
    }

    fn random(&self) -> u8 {
        self.lock().random.u8(..)
    }
}
