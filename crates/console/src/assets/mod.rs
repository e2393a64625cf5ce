//! The style sheet, scripts and icon. Their URLs contain a hash of them all, so browsers can cache them indefinitely.

use std::sync::LazyLock;

use hyper::StatusCode;
use quartermaster_api::response::Response;
use quartermaster_core::codec::sha256::sha256;

use super::api::{Problem, Result};

struct Asset {
    name: &'static str,
    content_type: &'static str,
    text: &'static str,
}

const FILES: [Asset; 4] = [
    Asset { name: "console.css", content_type: "text/css; charset=utf-8", text: include_str!("console.css") },
    Asset { name: "console.js", content_type: "text/javascript; charset=utf-8", text: include_str!("console.js") },
    Asset { name: "manual.js", content_type: "text/javascript; charset=utf-8", text: include_str!("manual.js") },
    Asset { name: "icon.svg", content_type: "image/svg+xml", text: include_str!("icon.svg") },
];

static HASH: LazyLock<String> = LazyLock::new(|| hex::encode(&sha256(&FILES.map(|asset| asset.text.as_bytes()))[..6]));

pub(super) fn address(name: &str) -> String {
    format!("/ui/assets/{}-{name}", *HASH)
}

/// Serves an asset. During an upgrade, a page from another node may request a different hash; that must not be cached.
pub(super) fn serve(file: &str) -> Result<Response> {
    let (hash, name) = file.split_once('-').ok_or_else(Problem::no_page)?;
    let asset = FILES.into_iter().find(|asset| asset.name == name).ok_or_else(Problem::no_page)?;
    let cache_control = if hash == *HASH { "public, max-age=31536000, immutable" } else { "no-store" };
    Ok(Response::of(StatusCode::OK, asset.content_type, asset.text).with("cache-control", cache_control))
}
