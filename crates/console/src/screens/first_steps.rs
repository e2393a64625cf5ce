//! What the Today screen offers in a new cluster: the ways to get a license, and then to use it.

use quartermaster_presentation::credentials::OWN_KEY_LABEL;
use quartermaster_types::api::{self as api, Key, License, SeatDay, SeatType};

use crate::api::Result;
use crate::forms::{self, ActionId};
use crate::url::Url;
use crate::view::{Block, Section};
use crate::visit::Visit;

/// Number of days of history that are searched to find out whether a seat was ever taken.
const YEAR: u16 = 365;

const LICENSE_COMMANDS: [(&str, &str); 3] = [
    ("Copy a vendor's license file or API response:", "quartermaster license issue --from FILE"),
    ("Or issue your own quota or seats:", "quartermaster license issue --quota 100GB --seats sim=4"),
    (
        "Or install a file that was signed for you:",
        "quartermaster key trust issuer.pem.pub\nquartermaster license add acme.lic",
    ),
];

/// Returns the next step for a cluster without slaves and sources, until a seat has been taken.
pub(super) async fn section(visit: &Visit, seats: &[SeatType]) -> Result<Option<Section>> {
    for seat_type in seats {
        let url = Url::api("seats").join(&seat_type.product).join("history").with("from", visit.clock.days_ago(YEAR));
        if visit.api.get::<api::Page<SeatDay>>(url).await?.items.iter().any(|day| day.peak_used > 0) {
            return Ok(None);
        }
    }

    let section = Section::new("First steps");
    let licenses: api::Page<License> = visit.api.get(Url::api("licenses")).await?;
    if licenses.items.iter().all(|license| license.format == "builtin") {
        let commands = Block::Commands("On the command line", LICENSE_COMMANDS.to_vec());
        return Ok(Some(section.block(offers(visit).await?).block(commands)));
    }

    let mut commands =
        vec![("Send a first report:", "quartermaster usage report --slave web-1 --sequence 1 --bytes 120MB")];
    if !seats.is_empty() {
        commands.push(("Or run a program with a seat:", "quartermaster seat run TYPE -- sleep 60"));
    }
    let text = Block::text("A license is installed. Usage appears here once a slave reports, or a seat is taken.");
    Ok(Some(section.block(text).block(Block::Commands("Try it on the command line", commands))))
}

async fn offers(visit: &Visit) -> Result<Block> {
    let keys: api::Page<Key> = visit.api.get(Url::api("keys")).await?;
    let has_issuer =
        keys.items.iter().any(|key| key.distrusted_since.is_none() && !key.label.starts_with(OWN_KEY_LABEL));
    let (signed_action, signed_text) = if has_issuer {
        (ActionId::InstallLicense, "Upload a license from an issuer whose key this cluster trusts.")
    } else {
        (ActionId::TrustKey, "First trust the issuer's public key, and then upload the license.")
    };

    let mut offers = Vec::new();
    for (action, label, text) in [
        (
            ActionId::InstallLicense,
            "Bring a vendor's license",
            "Upload what you own from Splunk, Elasticsearch, Redis Enterprise, Immuta or Nuix.",
        ),
        (
            ActionId::IssueLicense,
            "Issue your own quota or seats",
            "Set a daily volume or a number of seats. You need no file.",
        ),
        (signed_action, "Install a file that was signed for you", signed_text),
    ] {
        if let Some(mut button) = forms::button(visit, action, "") {
            label.clone_into(&mut button.label);
            offers.push((button, text));
        }
    }
    Ok(if offers.is_empty() {
        Block::Empty("An administrator has to install a license first.")
    } else {
        Block::Offers(offers)
    })
}
