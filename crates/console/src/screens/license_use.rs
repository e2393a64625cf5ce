//! Shows how much of what licenses allow is in use.

use std::cmp::Reverse;

use quartermaster_types::api::{LicensedUse, Page, Timestamp};
use quartermaster_types::license_name::product;

use crate::api::Result;
use crate::url::Url;
use crate::view::{Block, Cell, Section, Table, sentence};
use crate::visit::Visit;

/// Returns the use of everything that the licenses limit.
pub(super) async fn all(visit: &Visit) -> Result<Vec<LicensedUse>> {
    Ok(visit.api.get::<Page<LicensedUse>>(Url::api("license-use")).await?.items)
}

/// Returns a tile for each vendor, with its fullest limit. The section is omitted if there are only volumes, which the
/// Today screen already shows.
pub(super) fn by_vendor(visit: &Visit, mut rows: Vec<LicensedUse>) -> Option<Section> {
    rows.retain(|row| row.vendor.is_some());
    if rows.iter().all(is_volume) {
        return None;
    }

    let tiles = rows.chunk_by(|one, other| one.vendor == other.vendor).filter_map(|rows| {
        let row = rows.iter().min_by_key(|row| Reverse(fullness(row)))?;
        let page = match &row.licenses[..] {
            [id] => visit.page("license").with("name", id),
            _ => visit.page("licenses"),
        };
        Some((product(row.vendor.as_deref()?)?, tile(visit, row).link(page)))
    });
    Some(Section::new("Licenses in use").block(Block::tiles(tiles)))
}

/// Removes the row of a stack, which gets a tile of its own. Returns that tile's note.
pub(super) fn take_stack(visit: &Visit, rows: &mut Vec<LicensedUse>, stack: &str) -> String {
    let row = rows.iter().position(|row| is_volume(row) && row.name == stack).map(|index| rows.remove(index));
    let row = row.as_ref();
    let name = match row.and_then(|row| product(row.vendor.as_deref()?)) {
        Some(vendor) => format!("{vendor} stack {stack}"),
        None => format!("Stack {stack}"),
    };
    with_expiry(visit, name, row.and_then(|row| row.next_expiry))
}

fn is_volume(row: &LicensedUse) -> bool {
    row.kind == "quota_bytes"
}

fn with_expiry(visit: &Visit, note: String, expiry: Option<Timestamp>) -> String {
    expiry.map(|time| format!("{note}, next expiry {}", visit.clock.minute(time))).unwrap_or(note)
}

/// Lists the use of everything that a license adds to.
pub(super) async fn of_license(visit: &Visit, id: &str) -> Option<Section> {
    let section = Section::new("In use").half();
    let rows = match visit.api.get::<Page<LicensedUse>>(Url::api("license-use").with("license", id)).await {
        Ok(page) if page.items.is_empty() => return None,
        Ok(page) => page.items,
        Err(problem) => return Some(section.block(problem)),
    };

    let rows = rows.iter().map(|row| {
        let note = match row.used {
            None => format!("Report it with quartermaster usage report --level {}=COUNT", row.name),
            Some(_) if row.licenses.len() > 1 => "Of all valid licenses together".to_owned(),
            Some(_) => String::new(),
        };
        vec![cell(row, &row.text).note(note)]
    });
    Some(section.block(Block::Table(Table::new(&["Use and limit"], rows))))
}

fn fullness(row: &LicensedUse) -> Option<u128> {
    Some(u128::from(row.used?) * 1_000_000 / u128::from(row.limit.unwrap_or(u64::MAX).max(1)))
}

/// Shows a use in a narrow tile, where the name of its stack or seat type and its expiry go below the figures.
fn tile(visit: &Visit, row: &LicensedUse) -> Cell {
    let name = &row.name;
    let endings = [format!(" today in stack {name}"), format!(" of {name}"), " of this cluster".to_owned()];
    let figures = endings.iter().find_map(|ending| row.text.strip_suffix(ending)).unwrap_or(&row.text);

    let note = with_expiry(visit, row.text[figures.len()..].to_owned(), row.next_expiry);
    cell(row, figures).note(note.trim_start_matches([',', ' ']))
}

fn cell(row: &LicensedUse, text: &str) -> Cell {
    // A level has a name such as `resource_units`.
    let text = if row.kind == "level" { text.replace('_', " ") } else { text.to_owned() };
    match row.used.zip(row.limit) {
        Some((used, limit)) => Cell::gauge(&text, used, limit),
        None => Cell::text(sentence(&text).trim_end_matches('.')),
    }
}
