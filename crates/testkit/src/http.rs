//! Helpers for tests that act as a fake node.

use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;

/// Reads one HTTP/1.1 request with its body.
pub async fn read_request(socket: &mut TcpStream) -> String {
    let mut bytes = Vec::new();
    loop {
        let text = String::from_utf8_lossy(&bytes).into_owned();
        if let Some((head, body)) = text.split_once("\r\n\r\n") {
            let length = head
                .lines()
                .find_map(|line| line.strip_prefix("content-length: "))
                .map_or(0, |n| n.parse().expect("n"));
            if body.len() >= length {
                return text;
            }
        }
        let mut buffer = [0; 4096];
        let read = socket.read(&mut buffer).await.expect("a request");
        assert!(read > 0, "closed within a request");
        bytes.extend_from_slice(&buffer[..read]);
    }
}
