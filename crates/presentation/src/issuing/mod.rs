//! Plans the licenses that a site signs itself, for `license issue` and the console. Nothing here writes to a cluster.
//!
//! An *original* is a vendor's license, as a file or a response describes it. Its *copy* has the same terms, and is
//! signed with the operator's key. An [`Input`] contains originals, and a [`Plan`] compares them with the installed
//! licenses. A [`MirrorPlan`] is that plan for an agent, which can ask nobody. [`own`] plans a quota or seats that come
//! from no vendor. All of them result in [`UnsignedLicense`]s.

mod atom;
mod document;
mod foreign;
mod input;
mod mirror;
mod original;
pub mod own;
mod plan;
mod refusals;
mod terms;
mod unsigned;

pub use document::splunk_entries;
pub use foreign::is_foreign;
pub use input::{Input, Skipped};
pub use mirror::{MirrorPlan, ResetLicense};
pub use original::{Original, can_renew};
pub use plan::{Choices, Plan, Step};
use quartermaster_types::api::{License, LicenseState};
use quartermaster_types::text::controls_terminal;
pub use refusals::{Inquiry, MAX_JUDGED, Refusals, scratch_query};
use serde::Serialize;
pub use unsigned::UnsignedLicense;

/// Number of digits of a license's id in a message.
const SHORT_ID_DIGITS: usize = 12;
/// The advice for [`ObstacleKind::FlexNetFile`].
pub const FLEXNET_HINT: &str = "monitor its license server as a source instead (docs/guides/flexnet.md)";

/// What happens to one license.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    Created,
    Replaced,
    Unchanged,
    Skipped,
}

/// Something that the user must repair or decide before anything is written.
#[derive(Debug)]
pub struct Obstacle {
    pub kind: ObstacleKind,
    pub message: String,
}

/// The kinds of obstacle. `id` is the id of the installed license that is concerned.
#[derive(Debug)]
pub enum ObstacleKind {
    /// An input is neither a license file nor a response of a license API.
    UnknownInput,
    /// An input is a license file of FlexNet or RLM, for which [`FLEXNET_HINT`] has the advice.
    FlexNetFile,
    InvalidTerms,
    /// No new license can take the place of one that the user wants to replace.
    NoSuccessor {
        id: String,
    },
    /// The inputs have two licenses of a product of which a cluster holds only one.
    TwoServers,
    /// The inputs have different terms for one license.
    Contradiction,
    /// A license that has not begun would replace a valid one.
    Gap,
    /// A vendor licenses the seat type for its own program.
    ProgramSeats,
    /// The license may belong to another server. [`Choices::instead_of`] replaces it anyway.
    OtherServer {
        id: String,
    },
    /// The license may be the same as a new one. [`Choices::add`] keeps both, and [`Choices::instead_of`] replaces it.
    PossibleDouble {
        id: String,
        can_replace_now: bool,
    },
    /// An Immuta license needs [`Choices::limit_accounts`].
    AccountLimit,
}

impl Obstacle {
    const fn new(kind: ObstacleKind, message: String) -> Obstacle {
        Obstacle { kind, message }
    }
}

pub fn short_id(id: &str) -> &str {
    id.get(..SHORT_ID_DIGITS).unwrap_or(id)
}

pub fn name_and_id(license: &License) -> String {
    format!("{} ({})", license.display_name(), short_id(&license.id))
}

/// Says what an installed license that a server's list lacks still does. `amount` is what it grants.
pub fn leftover_text(license: &License, amount: &str) -> String {
    let effect = match license.state {
        LicenseState::Valid => format!("still adds {amount}"),
        LicenseState::NotYetValid => format!("will add {amount}"),
        _ => "is still installed".to_owned(),
    };
    format!("{} is not among the server's current licenses, but {effect}", name_and_id(license))
}

/// Replaces the characters that would control a terminal.
fn plain(text: &str) -> String {
    text.replace(controls_terminal, "\u{fffd}")
}
