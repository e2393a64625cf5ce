//! What a form is about.

use chrono::Datelike as _;
use hyper::StatusCode;
use quartermaster_types::api::{Cluster, Pool, SeatType, Settings};
use serde_json::{Value, json};

use super::field::exact_bytes;
use crate::console::api::{Problem, Result};
use crate::console::url::Url;
use crate::console::visit::Visit;
use crate::fields::name;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Subject {
    /// Nothing that exists yet.
    None,
    /// An item of this list of the API, and the field with the name that people know it by.
    Item(&'static str, &'static str),
    /// Something that the API does not show by itself.
    Named,
    Pool,
    SeatRules,
    Member,
    /// The cluster as a whole.
    Cluster,
    Settings,
    Policy,
    /// This year, up to today.
    Year,
}

/// A subject as it is now.
#[derive(Default)]
pub(super) struct Current {
    /// What people call it.
    pub(super) label: String,
    /// What the form's fields begin with.
    pub(super) values: Value,
}

impl Subject {
    pub(super) async fn load(self, visit: &Visit) -> Result<Current> {
        let item = |list| Ok::<_, Problem>(Url::api(list).join(visit.name()?));
        let api = &visit.api;
        let (values, label) = match self {
            Subject::None => return Ok(Current::default()),
            Subject::Item(list, label) => (api.get(item(list)?).await?, label),
            Subject::Named => (json!({"name": visit.name()?}), "name"),
            Subject::Pool => {
                let pool: Pool = api.get(item("pools")?).await?;
                let quota = pool.quota_bytes.map_or_else(|| "MAX".to_owned(), exact_bytes);
                (
                    json!({"name": pool.name, "quota": quota, "slaves": pool.slaves, "description": pool.description}),
                    "name",
                )
            }
            Subject::SeatRules => (json!(api.get::<SeatType>(item("seats")?).await?.rules), ""),
            Subject::Member => {
                let cluster: Cluster = api.get(Url::api("cluster")).await?;
                let member = cluster.members.iter().find(|member| member.id.to_string() == visit.param("name"));
                (
                    json!(member.ok_or_else(|| Problem::new(StatusCode::NOT_FOUND, "this node is no member"))?),
                    name!(Member.name),
                )
            }
            Subject::Cluster => (api.get(Url::api("cluster")).await?, name!(Cluster.name)),
            Subject::Settings => (api.get(Url::api("settings")).await?, ""),
            Subject::Policy => {
                let settings: Settings = api.get(Url::api("settings")).await?;
                (json!({"choice": settings.policies.get(visit.name()?)}), "")
            }
            Subject::Year => {
                let today = visit.clock.days_ago(0);
                (json!({"from": format!("{}-01-01", today.0.year()), "to": today}), "")
            }
        };
        let label =
            values[label].as_str().map(str::trim).filter(|label| !label.is_empty()).unwrap_or(visit.param("name"));
        Ok(Current { label: label.to_owned(), values })
    }
}
