//! Names the cluster and its members in response headers, for clients that ask. They use the members when their own
//! addresses fail, and the id to notice a restore, after which seat ids are reused.

use quartermaster_replica::{Consistency, MemberStatus};

use crate::error::ApiError;
use crate::request::Head;
use crate::response::Response;
use crate::router::Route;
use crate::{Context, Needs};

/// A client sends this header to request the members' URLs. The response returns them in a header of the same name.
pub(crate) const NODES: &str = "quartermaster-nodes";
/// The cluster's id.
pub(crate) const CLUSTER: &str = "quartermaster-cluster";
/// The path at which a client checks that a member still belongs to its cluster.
const PROBE_PATH: &str = "/api/v1/whoami";

/// What a response tells about the cluster.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Disclosure {
    /// The id is no secret: every node's peer certificate contains it.
    Id,
    IdAndMembers,
}

impl Disclosure {
    /// Returns what to disclose, or `None` if the client did not ask or may learn nothing. The members are only named
    /// to a caller that has signed in, but it needs no permission.
    pub(crate) fn of(head: &Head, route: &Route, result: &Result<Response, ApiError>) -> Option<Disclosure> {
        head.header(NODES)?;
        if route.needs == Needs::Public {
            return None;
        }

        match result {
            Ok(_) | Err(ApiError::Refused(_)) => Some(Disclosure::IdAndMembers),
            Err(_) => (route.path == PROBE_PATH).then_some(Disclosure::Id),
        }
    }

    pub(crate) async fn add_to(self, cx: &Context, head: &Head, response: Response) -> Response {
        // The response to usage reports already has these headers, from the same state as its others.
        if response.headers.iter().any(|(name, _)| name == NODES) {
            return response;
        }
        let Ok(view) = cx.replica.view(Consistency::Stale, head.deadline).await else { return response };

        let response = match self {
            Disclosure::Id => response,
            Disclosure::IdAndMembers => response.with(NODES, &node_urls(&cx.replica.status().members)),
        };
        response.with(CLUSTER, &view.state.cluster_id)
    }
}

/// Returns the members' URLs, separated by spaces.
pub(crate) fn node_urls(members: &[MemberStatus]) -> String {
    let urls: Vec<&str> =
        members.iter().map(|member| member.member.api.as_str()).filter(|url| url.is_ascii()).collect();
    urls.join(" ")
}
