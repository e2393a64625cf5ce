//! Health checks for a node that is waiting to form a cluster. The node reports that it is alive but not ready.

use std::time::Duration;

use futures_util::StreamExt as _;
use hyper::StatusCode;
use hyper::server::conn::http1;
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use tokio::net::{TcpListener, TcpStream};
use warp::Filter as _;

/// Maximum number of connections that are served at the same time.
const MAX_CONNECTIONS: usize = 64;
/// Timeout for one connection.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Responds to probes until the future is dropped.
pub async fn serve(listener: TcpListener) -> ! {
    let live = warp::path!("livez").map(|| warp::reply::with_status("ok\n", StatusCode::OK));
    let waiting = "this node is waiting to form the cluster: see its log for the reason\n";
    let routes = live.or(warp::any().map(move || warp::reply::with_status(waiting, StatusCode::SERVICE_UNAVAILABLE)));

    serve_each(listener, |stream| {
        let service = TowerToHyperService::new(warp::service(routes));
        http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), service)
    })
    .await
}

/// Passes each connection to `handle`, with a timeout and a limit on concurrency.
pub async fn serve_each<F: Future>(listener: TcpListener, handle: impl Fn(TcpStream) -> F) -> ! {
    let connections = futures_util::stream::repeat(()).then(|()| listener.accept());
    let serving = connections.for_each_concurrent(MAX_CONNECTIONS, async |accepted| match accepted {
        Ok((stream, _)) => drop(tokio::time::timeout(TIMEOUT, handle(stream)).await),
        Err(_no_descriptor) => tokio::time::sleep(TIMEOUT).await,
    });
    serving.await;

    // The stream of connections never ends, but its type does not say so.
    std::future::pending().await
}
