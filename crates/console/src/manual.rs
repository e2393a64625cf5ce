//! Serves the manual, for links in the console, alerts and dashboards. It requires neither a login nor a quorum.

use hyper::StatusCode;
use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};
use quartermaster_api::response::Response;

use super::api::{Problem, Result};
use super::assets;

/// The files of the manual. The binary embeds them, so that a change to the manual recompiles no library.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Manual {
    /// The Markdown of the start page. Its links to other pages begin with `docs/`.
    pub index: &'static str,
    /// The path below `docs/` and the Markdown of each page.
    pub pages: &'static [(&'static str, &'static str)],
    /// The screenshot of the console, in PNG format.
    pub screenshot: &'static [u8],
}

impl Manual {
    pub(crate) fn serve(&self, path: &str) -> Result<Response> {
        let text = match path {
            "" => self.index.replace("](docs/", "](/ui/manual/"),
            "console.png" => return Ok(Response::of(StatusCode::OK, "image/png", self.screenshot)),
            _ => self.pages.iter().find(|(known, _)| *known == path).ok_or_else(Problem::no_page)?.1.to_owned(),
        };

        let mut events = self.without_outside_links(Parser::new_ext(&text, Options::ENABLE_TABLES));
        for at in 0..events.len() {
            if let [Event::Start(Tag::Heading { id, .. }), rest @ ..] = &mut events[at..] {
                *id = Some(anchor(rest).into());
            }
        }

        let [style, icon] = ["console.css", "icon.svg"].map(assets::address);
        let mut html = format!(
            "<!doctype html><html lang=\"en\"><meta charset=\"utf-8\"><meta name=\"viewport\" content=\"width=device-width\">\
         <title>Quartermaster manual</title><link rel=\"stylesheet\" href=\"{style}\">\
         <link rel=\"icon\" href=\"{icon}\"><header class=\"manual\"><a class=\"brand\" href=\"/ui/manual/\">\
         <img src=\"{icon}\" alt=\"\" width=\"26\" height=\"26\">Quartermaster manual</a>\
         <a href=\"/ui/\">Console</a></header><main class=\"manual\">"
        );
        pulldown_cmark::html::push_html(&mut html, events.into_iter());
        // Markdown requires a heading for every column, but an empty one only confuses screen readers.
        let html = html.replace("<th></th>", "<td></td>");
        Ok(Response::of(StatusCode::OK, "text/html; charset=utf-8", html + "</main></html>"))
    }

    /// Replaces links to files that a node does not serve with their text. A link to source code is followed by the
    /// file's path, so that the reader can still find it.
    fn without_outside_links<'a>(&self, events: impl Iterator<Item = Event<'a>>) -> Vec<Event<'a>> {
        let mut kept = Vec::new();
        let mut outside_target = None;
        for event in events {
            match event {
                Event::Start(Tag::Link { dest_url, .. }) if !self.serves(&dest_url) => outside_target = Some(dest_url),
                Event::End(TagEnd::Link) => match outside_target.take() {
                    None => kept.push(event),
                    Some(target) if target.starts_with("../crates/") => {
                        kept.push(Event::Text(format!(" (in {})", target.trim_start_matches("../")).into()));
                    }
                    Some(_) => {}
                },
                _ => kept.push(event),
            }
        }
        kept
    }

    /// Returns true if a link leads to a page of the manual, or to a heading of the current page.
    fn serves(&self, target: &str) -> bool {
        let page = target.split('#').next().and_then(|path| path.rsplit('/').next()).unwrap_or_default();
        page.is_empty() || self.pages.iter().any(|(known, _)| known.rsplit('/').next() == Some(page))
    }
}

/// Returns the page that explains a screen of the console.
pub(crate) fn page_about(screen: &str) -> &'static str {
    match screen {
        "licenses" => "licensing.md",
        "pools" => "concepts.md",
        "usage" => "reporting.md",
        "seats" => "seats.md",
        "sources" => "sources.md",
        "statement" | "renewals" => "statements.md",
        "journal" => "journal.md",
        "cluster" => "operations.md",
        "people" => "security.md#roles-and-rights",
        "settings" => "configuration.md#cluster-settings",
        _ => "console.md",
    }
}

/// The anchor of the heading that these events are in, as the pages' own links spell it.
fn anchor(events: &[Event<'_>]) -> String {
    let heading = events.iter().take_while(|event| !matches!(event, Event::End(TagEnd::Heading(_))));
    let texts = heading
        .filter_map(|event| if let Event::Text(text) | Event::Code(text) = event { Some(&**text) } else { None });
    let kept = texts.flat_map(str::chars).filter(|letter| letter.is_alphanumeric() || " -_".contains(*letter));
    kept.collect::<String>().to_lowercase().replace(' ', "-")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_links_within_the_manual_remain_and_source_links_show_their_path() {
        let manual = Manual { pages: &[("a.md", "")], ..Manual::default() };
        let text = "[`run`](../crates/b.rs), [page](a.md#c), [changes](../CHANGELOG.md)";

        let mut html = String::new();
        pulldown_cmark::html::push_html(&mut html, manual.without_outside_links(Parser::new(text)).into_iter());
        assert_eq!(html, "<p><code>run</code> (in crates/b.rs), <a href=\"a.md#c\">page</a>, changes</p>\n");
    }
}
