//! Converts a page from Markdown to HTML, and to plain text for the search.

use pulldown_cmark::{Event, HeadingLevel, Options, Parser, Tag, TagEnd};

use super::{Manual, address, split_anchor};

pub(super) struct Article {
    pub(super) path: &'static str,
    pub(super) title: String,
    /// The part of the table of contents that lists the page, if any.
    pub(super) part: Option<&'static str>,
    pub(super) html: String,
    pub(super) sections: Vec<Section>,
}

/// A heading, and the text up to the next heading.
pub(super) struct Section {
    pub(super) level: HeadingLevel,
    pub(super) heading: String,
    pub(super) anchor: String,
    pub(super) text: String,
}

impl Article {
    pub(super) fn parse(manual: &Manual, path: &'static str, markdown: &str) -> Article {
        let visible = Parser::new_ext(markdown, Options::ENABLE_TABLES).filter(|event| !is_comment(event));
        let mut events = with_addresses(manual, path, visible);

        // Split the events before each heading. Each chunk becomes a section, and its heading gets an anchor.
        let mut sections = Vec::new();
        for chunk in events.chunk_by_mut(|_, next| !matches!(next, Event::Start(Tag::Heading { .. }))) {
            let [Event::Start(Tag::Heading { level, id, .. }), rest @ ..] = chunk else { continue };
            let heading_end = rest.iter().take_while(|event| !matches!(event, Event::End(TagEnd::Heading(_)))).count();
            let heading = plain_text(&rest[..heading_end]);
            let anchor = unique_anchor(&heading, &sections);
            *id = Some(anchor.clone().into());
            sections.push(Section { level: *level, heading, anchor, text: plain_text(&rest[heading_end..]) });
        }

        let mut html = String::new();
        pulldown_cmark::html::push_html(&mut html, events.into_iter());
        // Markdown requires a heading for every column, but an empty one only confuses screen readers.
        let html = html.replace("<th></th>", "<td></td>");
        // These can be wider than the screen, and must then be scrollable with the keyboard.
        let html = html.replace("<pre>", "<pre tabindex=\"0\">").replace("<table>", "<table tabindex=\"0\">");

        let entry = manual.contents.iter().find(|entry| entry.path == path);
        let first_heading = sections.first().map_or(path, |section| section.heading.as_str());
        let title = entry.map_or(first_heading, |entry| entry.title).to_owned();
        Article { path, title, part: entry.map(|entry| entry.part), html, sections }
    }

    /// Returns the place of a section in the manual, such as "Operations › Backups › Restore".
    pub(super) fn breadcrumbs(&self, anchor: &str) -> String {
        let section = self.sections.iter().skip(1).find(|section| section.anchor == anchor);
        let names = [self.part, Some(self.title.as_str()), section.map(|section| section.heading.as_str())];
        names.into_iter().flatten().collect::<Vec<_>>().join(" › ")
    }
}

/// The manual uses blocks of HTML only for comments.
fn is_comment(event: &Event<'_>) -> bool {
    match event {
        Event::Html(_) => true,
        Event::InlineHtml(html) => html.starts_with("<!--"),
        _ => false,
    }
}

/// Points links and images at their addresses. A link to a file that a node does not serve is replaced with its text
/// and the file's path, so that the reader can still find it.
fn with_addresses<'a>(manual: &Manual, page: &str, events: impl Iterator<Item = Event<'a>>) -> Vec<Event<'a>> {
    let mut output = Vec::new();
    // Inside a link to a file that is not served, this holds the start of its text in `output`, and the file's path.
    let mut unserved_link = None;
    for mut event in events {
        if let Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) = &mut event
            && !dest_url.starts_with('#')
            && !dest_url.contains(':')
        {
            let target = resolve(page, dest_url);
            let (path, _) = split_anchor(&target);
            if !manual.serves_file(path) {
                unserved_link = Some((output.len(), path.to_owned()));
                continue;
            }
            *dest_url = address(&target).into();
        }

        if matches!(event, Event::End(TagEnd::Link | TagEnd::Image))
            && let Some((start, path)) = unserved_link.take()
        {
            if plain_text(&output[start..]) != path {
                output.push(Event::Text(format!(" (in {path})").into()));
            }
            continue;
        }
        output.push(event);
    }
    output
}

/// Returns the target of a relative link on a page.
fn resolve(page: &str, link: &str) -> String {
    let mut segments: Vec<&str> = page.split('/').collect();
    segments.pop();
    for segment in link.split('/') {
        if segment == ".." {
            segments.pop();
        } else {
            segments.push(segment);
        }
    }
    segments.join("/")
}

fn plain_text(events: &[Event<'_>]) -> String {
    let mut plain = String::new();
    for event in events {
        match event {
            Event::Text(text) | Event::Code(text) => plain.push_str(text),
            Event::Start(Tag::Link { .. } | Tag::Emphasis | Tag::Strong)
            | Event::End(TagEnd::Link | TagEnd::Emphasis | TagEnd::Strong) => {}
            _ => plain.push(' '),
        }
    }
    plain.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Returns the anchor that GitHub and mdBook give to a heading.
fn unique_anchor(heading: &str, earlier: &[Section]) -> String {
    let kept: String = heading.chars().filter(|letter| letter.is_alphanumeric() || " -_".contains(*letter)).collect();
    let base = kept.to_lowercase().replace(' ', "-");

    let mut anchor = base.clone();
    let mut repeats = 0;
    while earlier.iter().any(|section| section.anchor == anchor) {
        repeats += 1;
        anchor = format!("{base}-{repeats}");
    }
    anchor
}
