//! Parses the filter, sort order and page of a list request.

use super::filter::Search;
use crate::error::ApiError;
use crate::splunk::params::{Args, bad_argument, truncate};
use crate::splunk::render::value::Content;
use crate::wildcard;

/// Default page size.
const DEFAULT_PAGE_SIZE: usize = 30;
/// Maximum number of field filters in a request.
const MAX_FIELD_FILTERS: usize = 100;

/// The comparison used for sorting.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::splunk) enum SortMode {
    /// As numbers if all of them are, else as text without case.
    Auto,
    /// As text without case.
    Alpha,
    /// As text with case.
    AlphaCase,
    /// As numbers; other values come first.
    Num,
}

/// The filter, sort order and page of a list request.
#[derive(Debug, Clone)]
pub(in crate::splunk) struct ListQuery {
    /// The page size, or `None` for all entries.
    pub(in crate::splunk) count: Option<usize>,
    /// The number of entries to skip.
    pub(in crate::splunk) offset: usize,
    pub(in crate::splunk) search: Search,
    /// The key to sort by; `None` is the name.
    pub(in crate::splunk) sort_key: Option<String>,
    /// True if the largest value comes first.
    pub(in crate::splunk) descending: bool,
    pub(in crate::splunk) sort_mode: SortMode,
    /// True if the client asked for an order.
    pub(in crate::splunk) ordered: bool,
    /// The content keys to include. If empty, all are included.
    pub(in crate::splunk) fields: Vec<String>,
}

impl ListQuery {
    /// Parses the arguments.
    ///
    /// # Errors
    /// Fails if an argument is invalid.
    pub(in crate::splunk) fn from_args(args: &Args) -> Result<ListQuery, ApiError> {
        let fields: Vec<String> = args.all("f").map(str::to_owned).collect();
        if fields.len() > MAX_FIELD_FILTERS {
            return Err(bad_argument(format!("at most {MAX_FIELD_FILTERS} fields can be named with \"f\".")));
        }
        // `summarize` allows a shorter response, but there is nothing to omit, so it is only validated.
        args.flag("summarize")?;

        let sort_key = args.one("sort_key")?.filter(|key| !key.is_empty());
        let descending = match args.one("sort_dir")? {
            None | Some("asc" | "") => false,
            Some("desc") => true,
            Some(other) => {
                return Err(bad_argument(format!("sort_dir must be asc or desc, not \"{}\".", truncate(other))));
            }
        };
        let sort_mode = match args.one("sort_mode")? {
            None | Some("auto" | "") => SortMode::Auto,
            Some("alpha") => SortMode::Alpha,
            Some("alpha_case") => SortMode::AlphaCase,
            Some("num") => SortMode::Num,
            Some(other) => {
                return Err(bad_argument(format!(
                    "sort_mode must be auto, alpha, alpha_case or num, not \"{}\".",
                    truncate(other)
                )));
            }
        };

        Ok(ListQuery {
            count: count(args.one("count")?)?,
            offset: offset(args.one("offset")?)?,
            search: Search::parse(args.one("search")?.unwrap_or_default())?,
            ordered: sort_key.is_some() || descending || sort_mode != SortMode::Auto,
            sort_key: sort_key.filter(|key| !matches!(*key, "name" | "title")).map(str::to_owned),
            descending,
            sort_mode,
            fields,
        })
    }

    /// Removes the keys that the client did not ask for.
    pub(in crate::splunk) fn keep_fields(&self, content: &mut Content) {
        if !self.fields.is_empty() {
            content.retain(|key, _| self.fields.iter().any(|field| wildcard::matches(field, key)));
        }
    }
}

/// Parses `count`. Absent means the default page size. 0 and negative numbers mean all, because clients send -1.
fn count(text: Option<&str>) -> Result<Option<usize>, ApiError> {
    let Some(text) = text.filter(|text| !text.is_empty()) else { return Ok(Some(DEFAULT_PAGE_SIZE)) };
    match text.trim().parse::<i64>() {
        Ok(count) => Ok(usize::try_from(count).ok().filter(|count| *count > 0)),
        Err(_) => Err(bad_argument(format!("count must be a whole number, not \"{}\"; 0 means all.", truncate(text)))),
    }
}

fn offset(text: Option<&str>) -> Result<usize, ApiError> {
    let Some(text) = text.filter(|text| !text.is_empty()) else { return Ok(0) };
    let offset = text.trim().parse::<usize>().ok();
    offset
        .ok_or_else(|| bad_argument(format!("offset must be a non-negative whole number, not \"{}\".", truncate(text))))
}
