//! A minimal gRPC client for etcd. Calls share HTTP/2 connections, as they do in etcd's own client.
//!
//! Messages are encoded by hand. In protocol buffers, a field starts with `number << 3 | type`, where type 0 is an
//! integer and type 2 is a length followed by bytes. Integers are *varints*: seven bits in each byte, the lowest first,
//! with the top bit set in all bytes but the last.

use bytes::Bytes;
use h2::client::SendRequest;
use hyper::{Request, Uri};

use super::message::{report, write_guid};
use super::{BenchError, Plan, Work, wire};

/// The receive window, large enough that flow control never slows etcd down.
const WINDOW_BYTES: u32 = 4 << 20;
/// Size of gRPC's message prefix: a flag and the message's length.
const PREFIX_BYTES: usize = 5;

/// A connection. Clones share it.
#[derive(Clone)]
pub(super) struct Caller {
    requests: SendRequest<Bytes>,
    uri: Uri,
}

impl Caller {
    pub(super) async fn connect(plan: &Plan) -> Result<Caller, BenchError> {
        let uri = method_uri(plan, plan.work.target().1)?;
        let mut builder = h2::client::Builder::new();
        builder.initial_window_size(WINDOW_BYTES).initial_connection_window_size(WINDOW_BYTES);
        let connected = builder.handshake(wire::connect(plan, b"h2").await?).await;
        let (requests, connection) = connected.map_err(|error| BenchError::new("HTTP/2", error))?;
        tokio::spawn(connection);
        Ok(Caller { requests, uri })
    }

    /// Returns a caller of another method on the same connection.
    pub(super) fn with_method(&self, plan: &Plan, path: &str) -> Result<Caller, BenchError> {
        Ok(Caller { requests: self.requests.clone(), uri: method_uri(plan, path)? })
    }

    /// Makes one call. Returns 200, or 500 and gRPC's error text.
    pub(super) async fn call(&self, message: &[u8]) -> Result<(u16, Vec<u8>), BenchError> {
        self.exchange(message).await.map_err(|error| BenchError::new("gRPC", error))
    }

    async fn exchange(&self, message: &[u8]) -> Result<(u16, Vec<u8>), h2::Error> {
        let request =
            Request::post(self.uri.clone()).header("content-type", "application/grpc").header("te", "trailers");
        let request = request.body(()).expect("constant headers are valid");
        // The last argument of both calls is `end_of_stream`: the request ends after its only message.
        let (response, mut stream) = self.requests.clone().ready().await?.send_request(request, false)?;
        stream.send_data(Bytes::copy_from_slice(message), true)?;

        let (head, mut body) = response.await?.into_parts();
        while let Some(data) = body.data().await {
            body.flow_control().release_capacity(data?.len())?;
        }

        // A call that fails immediately has its status in the headers instead of the trailers.
        let trailers = body.trailers().await?.unwrap_or(head.headers);
        Ok(match trailers.get("grpc-status") {
            Some(status) if status == "0" => (200, Vec::new()),
            _ => (500, trailers.get("grpc-message").map_or_default(|text| text.as_bytes().to_vec())),
        })
    }
}

fn method_uri(plan: &Plan, path: &str) -> Result<Uri, BenchError> {
    let uri = format!("{}{path}", plan.url.trim_end_matches('/'));
    uri.parse().map_err(|error| BenchError::new(&uri, error))
}

/// Writes a request with its prefix. `next` returns the slave and the sequence of each key.
pub(super) fn message(request: &mut Vec<u8>, work: Work, run: u32, mut next: impl FnMut() -> (u64, u64)) {
    let mut text = String::new();
    // In a `PutRequest` and a `RangeRequest`, field 1 is the key. Field 2 of a `PutRequest` is the value.
    let mut write_entry = |request: &mut Vec<u8>| {
        let (slave, sequence) = next();
        text.clear();
        write_guid(&mut text, run, slave);
        field(request, 1, text.as_bytes());
        if work != Work::NativeRange {
            text.clear();
            report(&mut text, run, slave, sequence);
            field(request, 2, text.as_bytes());
        }
    };

    request.resize(PREFIX_BYTES, 0);
    if work == Work::NativeTxn {
        // Field 2 of a `TxnRequest` is the list of operations, and field 2 of an operation is a `PutRequest`.
        let mut put = Vec::new();
        let mut operation = Vec::new();
        for _ in 0..work.writes() {
            put.clear();
            operation.clear();
            write_entry(&mut put);
            field(&mut operation, 2, &put);
            field(request, 2, &operation);
        }
    } else {
        write_entry(request);
    }
    write_prefix(request);
}

/// Returns a request with its prefix and the fields that `write` appends.
pub(super) fn framed(write: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut request = vec![0; PREFIX_BYTES];
    write(&mut request);
    write_prefix(&mut request);
    request
}

fn write_prefix(request: &mut [u8]) {
    let length = u32::try_from(request.len() - PREFIX_BYTES).unwrap_or(u32::MAX);
    request[1..PREFIX_BYTES].copy_from_slice(&length.to_be_bytes());
}

/// Appends a bytes field in protocol buffers encoding.
pub(super) fn field(message: &mut Vec<u8>, number: u8, bytes: &[u8]) {
    message.push(number << 3 | 2);
    varint(message, bytes.len() as u64);
    message.extend_from_slice(bytes);
}

/// Appends an integer field in protocol buffers encoding.
pub(super) fn integer_field(message: &mut Vec<u8>, number: u8, value: u64) {
    message.push(number << 3);
    varint(message, value);
}

fn varint(message: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        message.push(u8::try_from(value & 0x7f).unwrap_or_default() | 0x80);
        value >>= 7;
    }
    message.push(u8::try_from(value).unwrap_or_default());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_framed_and_a_long_field_has_a_long_length() {
        let mut range = Vec::new();
        message(&mut range, Work::NativeRange, 1, || (2, 3));
        assert_eq!(range[..7], [0, 0, 0, 0, 38, 0x0a, 36]);
        let mut long = Vec::new();
        field(&mut long, 2, &[7; 300]);
        assert_eq!(long[..3], [0x12, 0xac, 0x02]);
        assert_eq!(framed(|message| integer_field(message, 1, 150)), [0, 0, 0, 0, 3, 0x08, 0x96, 0x01]);
    }
}
