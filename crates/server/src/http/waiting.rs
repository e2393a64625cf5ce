//! The health checks of a node that waits to form a cluster: it is alive, and not ready.

use std::convert::Infallible;
use std::time::Duration;

use futures_util::StreamExt as _;
use hyper::StatusCode;
use hyper::server::conn::http1;
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use tokio::net::{TcpListener, TcpStream};
use warp::Filter as _;

/// Most probes that are answered at a time.
const CONNECTIONS: usize = 64;
/// How long one may take.
const PATIENCE: Duration = Duration::from_secs(5);

/// Answers probes until it is dropped.
pub async fn serve(listener: TcpListener) -> Infallible {
    let live = warp::path!("livez").map(|| warp::reply::with_status("ok\n", StatusCode::OK));
    let waiting = "this node waits to form the cluster: its log says why\n";
    let routes = live.or(warp::any().map(move || warp::reply::with_status(waiting, StatusCode::SERVICE_UNAVAILABLE)));
    answer_each(listener, |stream| {
        let service = TowerToHyperService::new(warp::service(routes));
        http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), service)
    })
    .await
}

/// Gives each connection a short time, and takes only so many at once.
pub async fn answer_each<F: Future>(listener: TcpListener, answer: impl Fn(TcpStream) -> F) -> Infallible {
    let connections = futures_util::stream::repeat(()).then(|()| listener.accept());
    let each = connections.for_each_concurrent(CONNECTIONS, async |accepted| match accepted {
        Ok((stream, _)) => drop(tokio::time::timeout(PATIENCE, answer(stream)).await),
        Err(_no_descriptor) => tokio::time::sleep(PATIENCE).await,
    });
    each.await;
    std::future::pending().await
}
