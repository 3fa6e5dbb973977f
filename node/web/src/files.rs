//! The stylesheet, scripts and icon, which are embedded in the binary.

use std::sync::LazyLock;

use axum::extract::Path;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse as _, Response};
use sha2::{Digest as _, Sha256};

/// The files: name, content type and contents.
const ALL: [(&str, &str, &str); 4] = [
    ("session.js", "text/javascript; charset=utf-8", include_str!("../../page/session.js")),
    ("page.css", "text/css; charset=utf-8", include_str!("../../page/page.css")),
    ("page.js", "text/javascript; charset=utf-8", include_str!("../../page/page.js")),
    ("icon.svg", "image/svg+xml", include_str!("../../page/icon.svg")),
];

/// Files can be cached forever, because their URL changes with their contents.
const IMMUTABLE: HeaderValue = HeaderValue::from_static("public, max-age=31536000, immutable");

/// A hash of all files.
static BUILD: LazyLock<String> = LazyLock::new(|| {
    let mut hash = Sha256::new();
    ALL.iter().for_each(|(_, _, text)| hash.update(text));
    crate::layout::short_hash(hash)
});

/// Returns the hash that identifies this version of the files.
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
    let headers = [(CONTENT_TYPE, HeaderValue::from_static(kind)), (CACHE_CONTROL, IMMUTABLE)];
    (headers, *text).into_response()
}
