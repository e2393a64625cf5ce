//! What a form is about.

use hyper::StatusCode;
use serde_json::{Value, json};

use super::field::exact_bytes;
use crate::console::api::{Fields as _, Problem, Result, plain};
use crate::console::url::Url;
use crate::console::visit::Visit;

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
        let get = |path| visit.api.get(Url::api(path));
        let item = |list, name| visit.api.get(Url::api(list).join(name));
        let (values, label) = match self {
            Subject::None => return Ok(Current::default()),
            Subject::Item(list, label) => (item(list, visit.name()?).await?, label),
            Subject::Named => (json!({"name": visit.name()?}), "name"),
            Subject::Pool => {
                let mut pool = item("pools", visit.name()?).await?;
                pool["quota"] = pool["quota_bytes"].as_u64().map_or_else(|| "MAX".to_owned(), exact_bytes).into();
                (pool, "name")
            }
            Subject::SeatRules => (item("seats", visit.name()?).await?["rules"].take(), ""),
            Subject::Member => {
                let cluster = get("cluster").await?;
                let member = cluster.list("members").iter().find(|member| plain(&member["id"]) == visit.param("name"));
                (member.cloned().ok_or_else(|| Problem::new(StatusCode::NOT_FOUND, "this node is no member"))?, "name")
            }
            Subject::Cluster => (get("cluster").await?, "name"),
            Subject::Settings => (get("settings").await?, ""),
            Subject::Policy => (json!({"choice": get("settings").await?["policies"][visit.name()?]}), ""),
            Subject::Year => {
                let today = visit.clock.days_ago(0);
                (json!({"from": today.first_of_year().to_string(), "to": today.to_string()}), "")
            }
        };
        let label = Some(values.text(label).trim()).filter(|label| !label.is_empty()).unwrap_or(visit.param("name"));
        Ok(Current { label: label.to_owned(), values })
    }
}
