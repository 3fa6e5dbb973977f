//! The style, the script and the icon of all pages, which are part of the program.

use std::sync::LazyLock;

use axum::extract::Path;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse as _, Response};
use sha2::{Digest as _, Sha256};

/// What they are called, of which type they are, and what is in them.
const ALL: [(&str, &str, &str); 4] = [
    ("session.js", "text/javascript; charset=utf-8", include_str!("../../page/session.js")),
    ("page.css", "text/css; charset=utf-8", include_str!("../../page/page.css")),
    ("page.js", "text/javascript; charset=utf-8", include_str!("../../page/page.js")),
    ("icon.svg", "image/svg+xml", include_str!("../../page/icon.svg")),
];

/// Browsers keep a file for good: with another content, it has another address.
const FOR_GOOD: HeaderValue = HeaderValue::from_static("public, max-age=31536000, immutable");

/// Tells these files from those of another version.
static BUILD: LazyLock<String> = LazyLock::new(|| {
    let mut hash = Sha256::new();
    ALL.iter().for_each(|(_, _, text)| hash.update(text));
    crate::frame::short_hash(hash)
});

/// Returns what tells these files from those of another version.
pub(crate) fn build() -> &'static str {
    &BUILD
}

/// Returns the address of a file.
pub(crate) fn address(name: &str) -> String {
    format!("/{}/{name}?{}", crate::FILES, build())
}

/// `GET /page/{name}`.
pub(crate) async fn get(Path(name): Path<String>) -> Response {
    let found = ALL.iter().find(|(known, _, _)| *known == name);
    let Some((_, kind, text)) = found else { return StatusCode::NOT_FOUND.into_response() };
    let headers = [(CONTENT_TYPE, HeaderValue::from_static(kind)), (CACHE_CONTROL, FOR_GOOD)];
    (headers, *text).into_response()
}
