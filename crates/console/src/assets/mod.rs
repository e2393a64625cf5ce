//! The style sheet, scripts and icon. Their URLs contain a hash of them all, so browsers can cache them indefinitely.

use std::sync::LazyLock;

use hyper::StatusCode;
use quartermaster_api::response::Response;
use quartermaster_core::codec::sha256::sha256;
use quartermaster_core::domain::name::hex;

use super::api::{Problem, Result};

const FILES: [(&str, &str, &str); 4] = [
    ("console.css", "text/css; charset=utf-8", include_str!("console.css")),
    ("console.js", "text/javascript; charset=utf-8", include_str!("console.js")),
    ("manual.js", "text/javascript; charset=utf-8", include_str!("manual.js")),
    ("icon.svg", "image/svg+xml", include_str!("icon.svg")),
];

static HASH: LazyLock<String> = LazyLock::new(|| hex(&sha256(&FILES.map(|(_, _, text)| text.as_bytes()))[..6]));

pub(super) fn address(name: &str) -> String {
    format!("/ui/assets/{}-{name}", *HASH)
}

/// Serves an asset. During an upgrade, a page from another node may request a different hash; that must not be cached.
pub(super) fn serve(file: &str) -> Result<Response> {
    let (hash, name) = file.split_once('-').ok_or_else(Problem::no_page)?;
    let (_, kind, text) = FILES.into_iter().find(|(known, _, _)| *known == name).ok_or_else(Problem::no_page)?;
    let keep = if hash == *HASH { "public, max-age=31536000, immutable" } else { "no-store" };
    Ok(Response::of(StatusCode::OK, kind, text).with("cache-control", keep))
}
