//! Parses the values that a browser submits in a form.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures_util::stream;
use hyper::header::CONTENT_TYPE;
use quartermaster_api::request::{Request, split_query};
use quartermaster_types::text;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::api::{Problem, Result};

/// Maximum number of fields in a form. Each checkbox counts as one.
const MAX_FIELDS: usize = 10_000;
/// The input for several files. Its value is a JSON list of [`File`]s.
pub(super) const UPLOADS: &str = "_uploads";

#[derive(Serialize, Deserialize)]
pub(super) struct File {
    pub(super) name: String,
    pub(super) text: String,
}

/// Values by field name. Lines end with `\n`, and checkboxes with the same name get one line each.
#[derive(Clone, Default)]
pub(crate) struct Values {
    fields: BTreeMap<String, String>,
    /// Why a part of the form could not be read.
    pub(super) problem: Option<Problem>,
}

impl Values {
    /// Reads a multipart or URL-encoded body of at most `limit` bytes.
    pub(crate) async fn read(request: &mut Request, limit: usize) -> Result<Values> {
        let Request { head, body } = request;
        let body = body.read(head, limit).await.map_err(|error| Problem::of(head, error))?;
        if let Ok(boundary) = multer::parse_boundary(head.header(CONTENT_TYPE).unwrap_or_default()) {
            return Values::multipart(body, boundary).await;
        }

        let text = std::str::from_utf8(&body).ok().filter(|text| text.split('&').count() <= MAX_FIELDS);
        let pairs = text.and_then(split_query).ok_or_else(|| Problem::bad_input("cannot read the form"))?;

        let mut values = Values::default();
        for (name, value) in pairs {
            values.add(name, &value);
        }
        Ok(values)
    }

    pub(super) fn unread(problem: Problem) -> Values {
        Values { problem: Some(problem), ..Values::default() }
    }

    /// Parses a multipart body. An uploaded file replaces a text field with the same name.
    async fn multipart(body: Bytes, boundary: String) -> Result<Values> {
        let unreadable = |error: multer::Error| Problem::bad_input(format!("cannot read the form: {error}"));
        let mut parts = multer::Multipart::new(stream::iter([Ok::<_, !>(body)]), boundary);
        let mut values = Values::default();
        let mut files = Values::default();
        let mut uploads: Vec<File> = Vec::new();

        for _ in 0..=MAX_FIELDS {
            let Some(part) = parts.next_field().await.map_err(unreadable)? else {
                values.fields.extend(files.fields.into_iter().filter(|(_, text)| !text.is_empty()));
                if !uploads.is_empty() {
                    values.set(UPLOADS, json!(uploads).to_string());
                }
                return Ok(values);
            };

            let name = part.name().unwrap_or_default().to_owned();
            let file_name = part.file_name().map(str::to_owned);
            let bytes = part.bytes().await.map_err(unreadable)?;
            let text = match text::decode_padded(&bytes) {
                Ok(text) => text,
                Err(error) => {
                    values.problem =
                        Some(Problem::bad_input(format!("cannot read {}: {error}", file_name.unwrap_or(name))));
                    continue;
                }
            };
            match file_name {
                // If no file was chosen, a browser sends one without a name.
                Some(file) if name == UPLOADS && !file.is_empty() => {
                    uploads.push(File { name: file, text: with_line_feeds(&text) })
                }
                Some(_) => files.add(name, &text),
                None => values.add(name, &text),
            }
        }
        Err(Problem::bad_input(format!("a form can have at most {MAX_FIELDS} fields")))
    }

    fn add(&mut self, name: String, value: &str) {
        let text = self.fields.entry(name).and_modify(|text| text.push('\n')).or_default();
        text.push_str(&with_line_feeds(value));
    }

    /// Returns a field's text, or an empty string if it is absent.
    pub(crate) fn get(&self, name: &str) -> &str {
        self.fields.get(name).map_or("", String::as_str)
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.fields.contains_key(name)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.fields.is_empty()
    }

    pub(super) fn set(&mut self, name: &str, value: impl Into<String>) {
        self.fields.insert(name.to_owned(), value.into());
    }

    /// Removes a field, and returns its text.
    pub(super) fn take(&mut self, name: &str) -> String {
        self.fields.remove(name).unwrap_or_default()
    }

    /// Returns a copy that has only the fields with these names.
    pub(super) fn only(&self, names: impl Iterator<Item = String>) -> Values {
        let fields = names.filter_map(|name| self.fields.get(&name).map(|value| (name.clone(), value.clone())));
        Values { fields: fields.collect(), problem: None }
    }

    pub(crate) fn into_pairs(self) -> Vec<(String, String)> {
        self.fields.into_iter().collect()
    }
}

fn with_line_feeds(text: &str) -> String {
    text.replace("\r\n", "\n").replace('\r', "\n")
}
