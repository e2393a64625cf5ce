//! The subject of a form: the object that it creates or changes.
//!
//! Each form declares a `Subject`, and the URL's `name` parameter selects the object. Loading it yields the form's
//! initial values, and the version (`ETag`) with which the API detects a concurrent edit.

use chrono::Datelike as _;
use hyper::StatusCode;
use quartermaster_core::domain::cluster::policy::Policy;
use quartermaster_presentation::fields::name;
use quartermaster_presentation::issuing::own::OWNER;
use quartermaster_types::api::{Cluster, License, Page, Pool, Seat, SeatType, Settings, Stack, Term, Token};
use quartermaster_types::quantity;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::{entries, slaves};
use crate::api::{Problem, Result, body, header};
use crate::screens::licenses::installed;
use crate::url::Url;
use crate::view::{glossary, joined};
use crate::visit::Visit;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Subject {
    /// Nothing that exists yet.
    None,
    /// A new object whose name must not exist yet.
    New,
    /// An item of this API list, and the field with its display name.
    Item(&'static str, &'static str),
    License,
    /// The self-issued license that is being renewed, if any.
    OwnLicense,
    Token,
    Seat,
    Pool,
    /// The thresholds at which a pool's logs are stopped.
    Gate,
    SeatRules,
    /// The link from a seat type to the other license server that provides its seats.
    SeatBinding,
    /// A node of the cluster.
    Member,
    /// The cluster as a whole.
    Cluster,
    Settings,
    /// A setting that selects a behavior where a vendor's product differs from its documentation.
    Policy,
    /// The days of a slave or a pool that the link to the form names.
    Entry,
    /// Like `Entry`, for a day that may have refused usage.
    Refusal,
    /// Like `Entry`, for usage that was moved to another pool.
    Move,
    /// This year, up to today.
    Year,
}

/// A subject's current state.
#[derive(Default)]
pub(super) struct SubjectState {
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
    /// Reads the subject that the page's `name` parameter selects.
    pub(super) async fn load(self, visit: &Visit) -> Result<SubjectState> {
        match self {
            Subject::None | Subject::New => Ok(SubjectState::default()),
            Subject::Item(list, label_field) => {
                let (values, etag) = read_versioned::<Value>(visit, item_url(visit, list)?).await?;
                Ok(SubjectState { etag, ..SubjectState::with_label_from(visit, values, label_field) })
            }
            Subject::License => license(visit).await,
            Subject::OwnLicense => {
                Ok(SubjectState { values: own_terms(visit).await.unwrap_or_default(), ..SubjectState::default() })
            }
            Subject::Token => token(visit).await,
            Subject::Seat => Ok(seat(visit, &visit.api.get(item_url(visit, "sessions")?).await?)),
            Subject::Pool => pool(visit).await,
            Subject::Gate => {
                let (pool, etag) = read_versioned::<Pool>(visit, item_url(visit, "pools")?).await?;
                Ok(SubjectState { etag, ..SubjectState::new(visit, json!(pool.gate)) })
            }
            Subject::SeatRules => {
                let (seat_type, etag) = read_versioned::<SeatType>(visit, item_url(visit, "seats")?).await?;
                Ok(SubjectState { etag, ..SubjectState::new(visit, json!(seat_type.rules)) })
            }
            Subject::SeatBinding => {
                let (seat_type, etag) = read_versioned::<SeatType>(visit, item_url(visit, "seats")?).await?;
                Ok(SubjectState { etag, ..SubjectState::new(visit, json!(seat_type.binding)) })
            }
            Subject::Member => member(visit).await,
            Subject::Cluster => {
                let values: Value = visit.api.get(Url::api("cluster")).await?;
                Ok(SubjectState::with_label_from(visit, values, name!(Cluster.name)))
            }
            Subject::Settings => {
                let (values, etag) = read_versioned::<Value>(visit, Url::api("settings")).await?;
                Ok(SubjectState { etag, ..SubjectState::new(visit, values) })
            }
            Subject::Policy => policy(visit).await,
            Subject::Entry => Ok(entries::subject(visit)),
            Subject::Refusal => entries::refusal(visit).await,
            Subject::Move => entries::moved(visit).await,
            Subject::Year => {
                let today = visit.clock.days_ago(0);
                Ok(SubjectState::new(visit, json!({"from": format!("{}-01-01", today.0.year()), "to": today})))
            }
        }
    }
}

impl SubjectState {
    /// Creates a state whose label is the page's `name` parameter.
    fn new(visit: &Visit, values: Value) -> SubjectState {
        SubjectState { label: visit.param("name").to_owned(), values, ..SubjectState::default() }
    }

    /// Like [`SubjectState::new`], but takes the label from a field of `values` unless that is blank.
    fn with_label_from(visit: &Visit, values: Value, field: &str) -> SubjectState {
        let label = values[field].as_str().unwrap_or_default().trim();
        let label = if label.is_empty() { visit.param("name") } else { label };
        SubjectState { label: label.to_owned(), values, ..SubjectState::default() }
    }
}

fn item_url(visit: &Visit, list: &'static str) -> Result<Url> {
    Ok(Url::api(list).join(visit.name()?))
}

/// Reads an object and its `ETag`.
async fn read_versioned<T: DeserializeOwned>(visit: &Visit, url: Url) -> Result<(T, String)> {
    let response = visit.api.read(url).await?;
    let etag = header(&response, "etag").unwrap_or_default().to_owned();
    Ok((body(&response)?, etag))
}

async fn pool(visit: &Visit) -> Result<SubjectState> {
    let (pool, etag) = read_versioned::<Pool>(visit, item_url(visit, "pools")?).await?;
    let details = unallocated(visit, &pool.stack).await.unwrap_or_default();

    let quota = pool.quota_bytes.map_or_else(|| "MAX".to_owned(), quantity::exact);
    let slaves = slaves::lines(&pool);
    let values = json!({"quota": quota, "slaves": slaves, "owner": pool.owner, "description": pool.description});
    Ok(SubjectState { etag, details, ..SubjectState::new(visit, values) })
}

/// Returns the fields that issue the named license again, if it is self-issued.
pub(super) async fn own_terms(visit: &Visit) -> Option<Value> {
    let url = item_url(visit, "licenses").ok()?;
    let license = visit.api.get::<License>(url).await.ok().filter(|license| license.owner == OWNER)?;
    // A past date would be refused, so the form suggests a year from now.
    let (now, year) = (visit.clock.now.0, chrono::Months::new(12));
    let expires = license.expires.map(|end| if end.0 > now { end.0 } else { now + year }.date_naive().to_string());
    license.terms.iter().find_map(|term| match term {
        Term::Volume { quota_bytes, .. } => Some(json!({"quota": quantity::exact(*quota_bytes), "expires": expires})),
        Term::Seats { seats, count, .. } => Some(json!({"seats": format!("{seats}={count}"), "expires": expires})),
        _ => None,
    })
}

async fn member(visit: &Visit) -> Result<SubjectState> {
    let cluster: Cluster = visit.api.get(Url::api("cluster")).await?;
    let Some(member) = cluster.members.iter().find(|member| member.id.to_string() == visit.param("name")) else {
        return Err(Problem::new(StatusCode::NOT_FOUND, "this node is not a member of the cluster"));
    };
    Ok(SubjectState::with_label_from(visit, json!(member), name!(Member.name)))
}

async fn policy(visit: &Visit) -> Result<SubjectState> {
    let (settings, etag) = read_versioned::<Settings>(visit, Url::api("settings")).await?;
    let name = visit.name()?;
    let details = Policy::named(name).map_or("", glossary::policy).to_owned();
    let values = json!({"choice": settings.policies.get(name)});
    Ok(SubjectState { etag, details, ..SubjectState::new(visit, values) })
}

/// Says by how much the pools of a stack can grow, if the user may see that.
async fn unallocated(visit: &Visit, stack: &str) -> Option<String> {
    let found: Stack = visit.api.get(Url::api("stacks").join(stack)).await.ok()?;
    Some(format!("Stack {stack} has {} unallocated.", quantity::exact(found.unallocated_bytes?)))
}

/// Reads a license. The licenses of a contract often have the same name, which then gets the start of the id.
async fn license(visit: &Visit) -> Result<SubjectState> {
    let license: License = visit.api.get(item_url(visit, "licenses")?).await?;
    let name = license.display_name();
    let is_ambiguous =
        installed(visit).await?.iter().any(|other| other.id != license.id && other.display_name() == name);
    let label = if is_ambiguous { format!("{name} ({:.8})", license.id) } else { name };

    let until = license.expires.map_or_default(|end| format!(" until {}", visit.clock.minute(end)));
    let state = license.state.as_str().replace('_', " ");
    let details = format!("This license is {state}. Its term runs from {}{until}.", visit.clock.minute(license.starts));
    Ok(SubjectState { label, details, ..SubjectState::default() })
}

async fn token(visit: &Visit) -> Result<SubjectState> {
    let id: u64 = visit.name()?.parse().map_err(|_no_number| Problem::no_page())?;

    // The API only lists tokens, so request the first one after the preceding id.
    let after = id.checked_sub(1).map_or_default(|id| id.to_string());
    let next: Page<Token> = visit.api.get(Url::api("tokens").with("after", after).with("limit", 1)).await?;
    let token = next.items.into_iter().find(|token| token.id == id);
    let token = token.ok_or_else(|| Problem::new(StatusCode::NOT_FOUND, "this token has expired or was revoked"))?;

    let details = format!("Token {id} of {}, created {}.", token.user, visit.clock.minute(token.created));
    let label = if token.label.trim().is_empty() { token.user } else { token.label };
    Ok(SubjectState { label, details, ..SubjectState::default() })
}

fn seat(visit: &Visit, seat: &Seat) -> SubjectState {
    let place = [&*seat.client, &seat.address].map(str::trim).into_iter().filter(|text| !text.is_empty());
    let place = joined(place);
    let since = visit.clock.minute(seat.since);
    let details = format!("Seat {} of {}, {} since {since} from {place}.", seat.seat, seat.product, seat.state);
    SubjectState { label: seat.user.clone(), details, ..SubjectState::default() }
}
