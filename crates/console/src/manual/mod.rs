//! Serves the manual, for links in the console, alerts and dashboards. It requires neither a login nor a quorum.
//!
//! A *path* names a file from the root of the repository, as in `docs/tutorial.md`. A *target* is a path with an
//! optional `#anchor`, and its *address* is the URL at which a node serves it.

mod markdown;
mod search;
mod site;

pub(crate) use site::Site;

const START_PAGE: &str = "README.md";
const SCREENSHOT: &str = "docs/console.png";

/// The files of the manual. The binary embeds them, so that a change to the manual recompiles no library.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Manual {
    /// The table of contents, in reading order.
    pub contents: &'static [ManualEntry],
    /// The path and the Markdown of `SUMMARY.md`, and of each page that it or a redirect leads to.
    pub files: &'static [(&'static str, &'static str)],
    /// The path and the content of each file that is served unchanged, such as the alert rules.
    pub downloads: &'static [(&'static str, &'static str)],
    /// The old and the new target of each page or section that has moved.
    pub redirects: &'static [(&'static str, &'static str)],
    /// The screenshot of the console, in PNG format.
    pub screenshot: &'static [u8],
}

impl Manual {
    fn serves_file(&self, path: &str) -> bool {
        path == SCREENSHOT || self.files.iter().chain(self.downloads).any(|(served, _)| *served == path)
    }
}

/// A page in the table of contents.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ManualEntry {
    /// The heading under which the page is listed.
    pub part: &'static str,
    pub title: &'static str,
    pub path: &'static str,
}

impl ManualEntry {
    fn address(&self) -> String {
        address(self.path)
    }
}

pub(crate) fn address(target: &str) -> String {
    let rest = target.strip_prefix("docs/").or_else(|| target.strip_prefix(START_PAGE)).unwrap_or(target);
    format!("/ui/manual/{rest}")
}

/// Splits a target into its path and its anchor, which may be empty.
fn split_anchor(target: &str) -> (&str, &str) {
    target.split_once('#').unwrap_or((target, ""))
}

/// Returns the address of the page that explains a screen of the console.
pub(crate) fn page_about(screen: &str) -> String {
    address(match screen {
        "licenses" => "docs/guides/licenses.md",
        "pools" => "docs/guides/pools.md",
        "usage" => "docs/reference/reporting.md",
        "seats" => "docs/guides/seats.md",
        "sources" => "docs/guides/sources.md",
        "statement" | "renewals" => "docs/guides/statements.md",
        "journal" => "docs/guides/history.md",
        "do/true-up" => "docs/guides/audit.md",
        "cluster" => "docs/operate/nodes.md",
        "people" => "docs/reference/accounts.md#roles-and-rights",
        "settings" => "docs/reference/settings.md#cluster-settings",
        _ => "docs/guides/console.md",
    })
}
