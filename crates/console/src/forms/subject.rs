//! The subject of a form: the object that it creates or changes.

use chrono::Datelike as _;
use hyper::StatusCode;
use quartermaster_core::domain::cluster::policy::Policy;
use quartermaster_presentation::fields::name;
use quartermaster_types::api::{Cluster, Page, Pool, Seat, SeatType, Settings, Stack, Token};
use quartermaster_types::quantity;
use serde_json::{Value, json};

use super::slaves;
use crate::api::{Problem, Result, body, header};
use crate::url::Url;
use crate::view::{glossary, joined};
use crate::visit::Visit;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Subject {
    /// Nothing that exists yet.
    None,
    /// A new object whose name must not exist yet in this API list.
    New(&'static str),
    /// An item of this API list, and the field with its display name.
    Item(&'static str, &'static str),
    Token,
    Seat,
    Pool,
    Gate,
    SeatRules,
    SeatBinding,
    Member,
    /// The cluster as a whole.
    Cluster,
    Settings,
    Policy,
    /// This year, up to today.
    Year,
}

/// A subject's current state.
#[derive(Default)]
pub(super) struct Current {
    /// The display name.
    pub(super) label: String,
    /// The initial values of the form's fields.
    pub(super) values: Value,
    /// The subject's version, or empty if it has none.
    pub(super) etag: String,
    /// Details that distinguish it from similar objects; may be empty.
    pub(super) details: String,
}

impl Subject {
    pub(super) async fn load(self, visit: &Visit) -> Result<Current> {
        let item = |list| Ok::<_, Problem>(Url::api(list).join(visit.name()?));
        let (api, mut etag, mut details) = (&visit.api, String::new(), String::new());
        let mut read = async |url| {
            let response = api.read(url).await?;
            header(&response, "etag").unwrap_or_default().clone_into(&mut etag);
            Ok::<_, Problem>(response)
        };
        let (values, label) = match self {
            Subject::None | Subject::New(_) => return Ok(Current::default()),
            Subject::Item(list, label) => (body(&read(item(list)?).await?)?, label),
            Subject::Token => return token(visit).await,
            Subject::Seat => return Ok(seat(visit, &api.get(item("sessions")?).await?)),
            Subject::Pool => {
                let pool: Pool = body(&read(item("pools")?).await?)?;
                details = unallocated(visit, &pool.stack).await.unwrap_or_default();
                let quota = pool.quota_bytes.map_or_else(|| "MAX".to_owned(), quantity::exact);
                let slaves = slaves::lines(&pool);
                (json!({"quota": quota, "slaves": slaves, "owner": pool.owner, "description": pool.description}), "")
            }
            Subject::Gate => (json!(body::<Pool>(&read(item("pools")?).await?)?.gate), ""),
            Subject::SeatRules => (json!(body::<SeatType>(&read(item("seats")?).await?)?.rules), ""),
            Subject::SeatBinding => (json!(body::<SeatType>(&read(item("seats")?).await?)?.binding), ""),
            Subject::Member => {
                let cluster: Cluster = api.get(Url::api("cluster")).await?;
                let member = cluster.members.iter().find(|member| member.id.to_string() == visit.param("name"));
                let gone = || Problem::new(StatusCode::NOT_FOUND, "this node is not a member of the cluster");
                (json!(member.ok_or_else(gone)?), name!(Member.name))
            }
            Subject::Cluster => (api.get(Url::api("cluster")).await?, name!(Cluster.name)),
            Subject::Settings => (body(&read(Url::api("settings")).await?)?, ""),
            Subject::Policy => {
                let settings: Settings = body(&read(Url::api("settings")).await?)?;
                Policy::named(visit.name()?).map_or("", glossary::policy).clone_into(&mut details);
                (json!({"choice": settings.policies.get(visit.name()?)}), "")
            }
            Subject::Year => {
                let today = visit.clock.days_ago(0);
                (json!({"from": format!("{}-01-01", today.0.year()), "to": today}), "")
            }
        };
        let label =
            values[label].as_str().map(str::trim).filter(|label| !label.is_empty()).unwrap_or(visit.param("name"));
        Ok(Current { label: label.to_owned(), values, etag, details })
    }
}

/// Says by how much the pools of a stack can grow, if the user may see that.
async fn unallocated(visit: &Visit, stack: &str) -> Option<String> {
    let found: Stack = visit.api.get(Url::api("stacks").join(stack)).await.ok()?;
    Some(format!("Stack {stack} has {} unallocated.", quantity::exact(found.unallocated_bytes?)))
}

async fn token(visit: &Visit) -> Result<Current> {
    let id: u64 = visit.name()?.parse().map_err(|_no_number| Problem::no_page())?;
    let after = id.checked_sub(1).map(|id| id.to_string()).unwrap_or_default();
    let next: Page<Token> = visit.api.get(Url::api("tokens").with("after", after).with("limit", 1)).await?;
    let token = next.items.into_iter().find(|token| token.id == id);
    let token = token.ok_or_else(|| Problem::new(StatusCode::NOT_FOUND, "this token has expired or was revoked"))?;
    let details = format!("Token {id} of {}, created {}.", token.user, visit.clock.minute(token.created));
    let label = if token.label.trim().is_empty() { token.user } else { token.label };
    Ok(Current { label, details, ..Current::default() })
}

fn seat(visit: &Visit, seat: &Seat) -> Current {
    let place = [&*seat.client, &seat.address].map(str::trim).into_iter().filter(|text| !text.is_empty());
    let (since, place) = (visit.clock.minute(seat.since), joined(place));
    let details = format!("Seat {} of {}, {} since {since} from {place}.", seat.seat, seat.product, seat.state);
    Current { label: seat.user.clone(), details, ..Current::default() }
}
