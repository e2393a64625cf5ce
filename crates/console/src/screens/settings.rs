//! The Settings screen, which shows the cluster-wide settings.
//!
//! It also lists the policies that matter to this cluster.

use quartermaster_api::native::default_settings;
use quartermaster_core::domain::cluster::policy::Policy;
use quartermaster_presentation::vendors;
use quartermaster_types::api::{License, Settings};
use serde_json::{Value, json};

use super::licenses;
use crate::api::Result;
use crate::forms::{ActionId, SETTINGS};
use crate::url::Url;
use crate::view::{Block, Cell, Page, Section, Table, glossary, words};
use crate::visit::Visit;

pub(super) async fn screen(visit: &Visit) -> Result<Page> {
    let current: Settings = visit.api.get(Url::api("settings")).await?;
    let installed = licenses::installed(visit).await?;
    let page = Page::new("settings", "Settings").actions(visit.actions(&[ActionId::EditSettings], ""));
    Ok(page.section(settings(visit, &current)).section(policies(visit, &current, &installed)))
}

fn settings(visit: &Visit, settings: &Settings) -> Section {
    let settings = json!(settings);
    let defaults = json!(default_settings());
    let rows = SETTINGS.iter().map(|setting| {
        let value = |values: &Value| Cell::field(&visit.clock, setting.name, &values[setting.name]);
        vec![Cell::text(setting.label), value(&settings), value(&defaults)]
    });
    let table = Table::new(&["Setting", "Value", "Default"], rows);
    Section::new("Cluster").half().block(Block::Table(table))
}

fn policies(visit: &Visit, settings: &Settings, installed: &[License]) -> Option<Section> {
    let mut used = settings.policies.clone();
    used.retain(|name, choice| vendors::is_policy_used(name, choice, installed));
    if used.is_empty() {
        return None;
    }

    let rows = used.iter().map(|(name, choice)| {
        let meaning = Policy::named(name).map_or("", glossary::policy);
        vec![
            Cell::text(words(name)).note(meaning),
            Cell::text(words(choice)),
            Cell::links(visit.actions(&[ActionId::SetPolicy], name)),
        ]
    });
    Some(Section::new("Policies").half().block(Block::Table(Table::new(&["Policy", "Choice", "Actions"], rows))))
}
