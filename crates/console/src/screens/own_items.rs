//! The attention items that an object's page shows about that object.

use quartermaster_core::domain::slave::transient::host_of;
use quartermaster_presentation::health::Row;
use quartermaster_types::api::{Attention, AttentionItem, Remedy, Slave, Topic};

use super::attention::{accept_button, badge, issue, remedy_button, title};
use crate::url::Url;
use crate::view::{Block, Cell, Section, Table};
use crate::visit::Visit;

/// Maximum number of items of each kind. A source can have one for each of its features.
const MAX_PER_KIND: usize = 20;

/// Shows the items of the named objects of one topic.
pub(super) async fn of(visit: &Visit, topic: Topic, names: &[&str]) -> Option<Section> {
    section(visit, &[topic], names, |item| item.name.as_deref().is_some_and(|name| names.contains(&name))).await
}

/// Shows the items of a slave, of the agent on its host, and of a pool that misspells its id.
pub(super) async fn of_slave(visit: &Visit, slave: &Slave) -> Option<Section> {
    let id = slave.slave.as_str();
    let host = host_of(id).unwrap_or(id);
    let is_own = |item: &AttentionItem| match item.topic {
        Topic::Slave => item.name.as_deref() == Some(id),
        Topic::Agent => item.name.as_deref().is_some_and(|name| name == host || name == slave.label),
        _ => item.remedy == Some(Remedy::MoveSlave) && item.target.as_deref() == Some(id),
    };
    section(visit, &[Topic::Slave, Topic::Agent, Topic::Pool], &[id, host, &slave.label], is_own).await
}

/// Shows the items of a user's tokens, daily limits and trust rules.
pub(super) async fn of_user(visit: &Visit, name: &str) -> Option<Section> {
    section(visit, &[Topic::Token, Topic::Cluster], &[name], |item| item.target.as_deref() == Some(name)).await
}

/// Lists the items that `is_own` selects among those with these topics and names, and summaries of the first topic.
/// Returns `None` if there are none, or if the user may not see them.
async fn section(
    visit: &Visit,
    topics: &[Topic],
    names: &[&str],
    is_own: impl Fn(&AttentionItem) -> bool,
) -> Option<Section> {
    let mut items = visit.attention.clone()?;

    // A second request scans all slaves again, so it is only sent if the header's list may have left out a name.
    let hides_names =
        |item: &AttentionItem| item.summarizes.is_some() || (item.topic == Topic::Slave && item.name.is_none());
    if items.iter().any(|item| topics.contains(&item.topic) && hides_names(item)) {
        let mut url = Url::api("attention").with("per_kind", MAX_PER_KIND);
        url.pairs.extend(names.iter().map(|&name| ("name".to_owned(), name.to_owned())));
        match visit.api.get::<Attention>(url).await {
            Ok(attention) => items = attention.items,
            Err(problem) => return Some(Section::new("Needs attention").block(problem)),
        }
    }

    items.retain(|item| match item.summarizes {
        Some(_) => topics.first() == Some(&item.topic),
        None => topics.contains(&item.topic) && is_own(item),
    });
    (!items.is_empty()).then(|| Section::new(title(&items)).block(Block::Table(table(visit, &items))))
}

/// Unlike the header's list, this one has no links to the items' pages, because the reader is already there.
fn table(visit: &Visit, items: &[AttentionItem]) -> Table {
    let rows = items.iter().map(|item| {
        let buttons = remedy_button(visit, item).into_iter().chain(accept_button(visit, item)).collect();
        vec![badge(visit, item), issue(visit, &Row::from(item)), Cell::links(buttons)]
    });
    Table::new(&["Level", "Issue", "Action"], rows)
}
