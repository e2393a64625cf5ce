//! Responds to the requests below `/ui/manual/`: pages, old addresses and searches.

use std::sync::OnceLock;

use askama::Template;
use hyper::StatusCode;
use pulldown_cmark::HeadingLevel;
use quartermaster_api::response::Response;

use super::markdown::{Article, Section};
use super::search::{Hit, search};
use super::{Manual, ManualEntry, SCREENSHOT, address, split_anchor};
use crate::assets;

pub(crate) struct Site {
    manual: Manual,
    /// The pages in reading order. They are parsed when the first one is requested.
    articles: OnceLock<Vec<Article>>,
}

#[derive(Default, Template)]
#[template(path = "manual.html")]
struct Document<'a> {
    title: &'a str,
    /// The table of contents, grouped by part.
    parts: Vec<&'a [ManualEntry]>,
    article: Option<&'a Article>,
    /// The text below the title, if there is no article.
    lead: &'a str,
    moved: Vec<Redirect>,
    query: &'a str,
    hits: Vec<Hit>,
}

/// A link to the new place of a section, or of a page if `old_anchor` is empty.
///
/// Browsers do not send the anchor, so the server cannot redirect to a section. Instead, each link has the old anchor
/// as its id, and `manual.js` follows the one that the address selects.
struct Redirect {
    old_anchor: &'static str,
    address: String,
    title: String,
}

impl Site {
    pub(crate) fn new(manual: Manual) -> Site {
        Site { manual, articles: OnceLock::new() }
    }

    /// `name` is the part of the address after `/ui/manual/`, and `query` is the text of a search.
    pub(crate) fn serve(&self, name: &str, query: &str) -> Response {
        if name == "search" {
            return self.search(query);
        }

        let requested = format!("/ui/manual/{name}");
        if requested == address(SCREENSHOT) {
            return Response::of(StatusCode::OK, "image/png", self.manual.screenshot);
        }
        if let Some(&(_, content)) = self.manual.downloads.iter().find(|(path, _)| address(path) == requested) {
            let response = Response::of(StatusCode::OK, "application/octet-stream", content);
            return response.with("content-disposition", "attachment");
        }

        let moved = self.moved_from(&requested);
        if let Some(article) = self.articles().iter().find(|article| address(article.path) == requested) {
            return Document { article: Some(article), moved, ..self.document(&article.title) }
                .response(StatusCode::OK);
        }

        if moved.is_empty() {
            let lead = "The manual has no such page. Try the search or the table of contents.";
            return Document { lead, ..self.document("Page not found") }.response(StatusCode::NOT_FOUND);
        }

        // The redirect is not permanent, because an older node behind the same load balancer lacks the new address.
        if let [only] = moved.as_slice() {
            return Response::empty(StatusCode::FOUND).with("location", &only.address);
        }

        let lead = "Its text is now in these places:";
        Document { lead, moved, ..self.document("This page has moved") }.response(StatusCode::OK)
    }

    fn search(&self, query: &str) -> Response {
        match search(self.articles(), query) {
            Ok(results) => Document { lead: &results.summary, query, hits: results.hits, ..self.document("Search") }
                .response(StatusCode::OK),
            Err(reason) => Document { lead: &reason, ..self.document("Search") }.response(StatusCode::BAD_REQUEST),
        }
    }

    fn articles(&self) -> &[Article] {
        let articles = self.articles.get_or_init(|| {
            let manual = &self.manual;
            let mut articles: Vec<Article> =
                manual.files.iter().map(|&(path, markdown)| Article::parse(manual, path, markdown)).collect();
            articles.sort_by_key(|article| manual.contents.iter().position(|entry| entry.path == article.path));
            articles
        });
        articles.as_slice()
    }

    fn moved_from(&self, requested: &str) -> Vec<Redirect> {
        let mut moved = Vec::new();
        for &(old, new) in self.manual.redirects {
            let (old_path, old_anchor) = split_anchor(old);
            let (path, anchor) = split_anchor(new);
            if address(old_path) == requested
                && let Some(article) = self.articles().iter().find(|article| article.path == path)
            {
                moved.push(Redirect { old_anchor, address: address(new), title: article.breadcrumbs(anchor) });
            }
        }
        moved
    }

    fn document<'a>(&self, title: &'a str) -> Document<'a> {
        let parts = self.manual.contents.chunk_by(|left, right| left.part == right.part).collect();
        Document { title, parts, ..Document::default() }
    }
}

impl Document<'_> {
    fn response(self, status: StatusCode) -> Response {
        Response::of(status, "text/html; charset=utf-8", self.to_string())
    }

    fn is_current(&self, entry: &ManualEntry) -> bool {
        self.article.is_some_and(|article| article.path == entry.path)
    }

    fn has_current(&self, part: &[ManualEntry]) -> bool {
        part.iter().any(|entry| self.is_current(entry))
    }

    fn headings(&self) -> Vec<&Section> {
        let Some(article) = self.article else { return Vec::new() };
        article.sections.iter().filter(|section| matches!(section.level, HeadingLevel::H2 | HeadingLevel::H3)).collect()
    }
}

impl Redirect {
    fn old_heading(&self) -> String {
        self.old_anchor.replace('-', " ")
    }
}
