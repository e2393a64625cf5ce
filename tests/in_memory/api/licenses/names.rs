//! The names of licenses in the journal.

use quartermaster_core::domain::license::Format::Elastic;
use quartermaster_core::domain::state::RULES_17;
use serde_json::json;

use super::{LATER, Site, claims, with};
use crate::api::estate::lines;

#[tokio::test]
async fn a_replacement_is_shown_under_the_new_license_and_found_under_both() {
    let site = Site::under(RULES_17).await;
    let old = site.install(Elastic, with(with(claims(Elastic, 5, LATER), "uid", "first"), "type", "gold")).await;
    let new = site.install(Elastic, with(claims(Elastic, 5, LATER), "uid", "second")).await;
    site.estate.ask(204, &format!("DELETE licenses/{}", new.id), json!({})).await;

    // As in earlier releases, `about` is the removed license.
    let replacement = format!("{} Elasticsearch platinum", &old.id[..12]);
    let removal = format!("{} Elasticsearch platinum", &new.id[..12]);
    let rows = ["Elasticsearch basic Elasticsearch gold", &replacement, &removal];
    for (names, expected) in [
        (["first", "Elasticsearch+gold", &old.id[..8]], &rows[..2]),
        (["second", "Elasticsearch+platinum", &new.id[..8]], &rows[1..]),
    ] {
        for name in names {
            for query in ["object", "search", "before=1000&brief&object"] {
                let page = site.estate.get(&format!("journal?{query}={name}")).await;
                assert_eq!(lines(&page["records"], &["about", "display_name"]), expected, "{query}={name}");
            }
        }
    }
}
