//! The stylesheet, scripts and icons, which are embedded in the binary.

use std::sync::LazyLock;

use axum::extract::Path;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse as _, Response};
use sha2::{Digest as _, Sha256};

const SVG: &str = "image/svg+xml";
const ICON: &str = include_str!("../page/icon.svg");

/// The stylesheet: the shared styles, then those of each section.
const STYLES: &str = concat!(
    include_str!("../page/styles/tokens.css"),
    include_str!("../page/styles/base.css"),
    include_str!("../page/styles/layout.css"),
    include_str!("../page/styles/components.css"),
    include_str!("../page/styles/markdown.css"),
    include_str!("../page/styles/inbox.css"),
    include_str!("../page/styles/agents.css"),
    include_str!("../page/styles/tasks.css"),
    include_str!("../page/styles/plans.css"),
    include_str!("../page/styles/review.css"),
    include_str!("../page/styles/task_page.css"),
    include_str!("../page/styles/chat.css"),
    include_str!("../page/styles/search.css"),
    include_str!("../page/styles/machines.css"),
    include_str!("../page/styles/more.css"),
    include_str!("../page/styles/activity.css"),
    include_str!("../page/styles/permissions.css"),
    include_str!("../page/styles/usage.css"),
    include_str!("../page/styles/projects.css"),
    include_str!("../page/styles/repositories.css"),
);

/// Returns the entry of a script in `node/web/page`.
macro_rules! script {
    ($name:literal) => {
        ($name, "text/javascript; charset=utf-8", include_str!(concat!("../page/", $name)))
    };
}

/// The files: name, content type and contents.
const ALL: &[(&str, &str, &str)] = &[
    ("page.css", "text/css; charset=utf-8", STYLES),
    ("icon.svg", SVG, ICON),
    ("manifest.json", "application/manifest+json", include_str!("../page/manifest.json")),
    script!("alerts.js"),
    script!("board.js"),
    script!("composer.js"),
    script!("connection.js"),
    script!("controls.js"),
    script!("dom.js"),
    script!("drafts.js"),
    script!("forms.js"),
    script!("history.js"),
    script!("images.js"),
    script!("keys.js"),
    script!("main.js"),
    script!("morph.js"),
    script!("notices.js"),
    script!("page.js"),
    script!("palette.js"),
    script!("parts.js"),
    script!("preview.js"),
    script!("review.js"),
    script!("session.js"),
    script!("times.js"),
    script!("viewed.js"),
];

/// The icons of the installed app, which `node/web/page/icons/render.py` draws from `icon.svg`.
const PNGS: &[(&str, &[u8])] = &[
    ("apple-touch-icon.png", include_bytes!("../page/icons/apple-touch-icon.png")),
    ("icon-192.png", include_bytes!("../page/icons/icon-192.png")),
    ("icon-512.png", include_bytes!("../page/icons/icon-512.png")),
    ("maskable-512.png", include_bytes!("../page/icons/maskable-512.png")),
];

/// Files can be cached forever, because their URL changes with their contents.
const IMMUTABLE: HeaderValue = HeaderValue::from_static("public, max-age=31536000, immutable");

/// A hash of all files.
static BUILD: LazyLock<String> = LazyLock::new(|| {
    let mut hash = Sha256::new();
    ALL.iter().for_each(|(_, _, text)| hash.update(text));
    PNGS.iter().for_each(|(_, bytes)| hash.update(bytes));
    crate::layout::short_hash(hash)
});

/// Returns the hash that identifies this version of the files.
pub(crate) fn build() -> &'static str {
    &BUILD
}

/// Returns the address of a file. The hash is a folder, so that it also applies to imports.
pub(crate) fn address(name: &str) -> String {
    format!("/{}/{}/{name}", crate::FILES, build())
}

/// `GET /page/{build}/{name}`, or without the build.
pub(crate) async fn get(Path(path): Path<String>) -> Response {
    let name = path.split_once('/').map_or(path.as_str(), |(_build, name)| name);
    let headers =
        |kind| [(CONTENT_TYPE, HeaderValue::from_static(kind)), (CACHE_CONTROL, IMMUTABLE)];
    if let Some((_, kind, text)) = ALL.iter().find(|(known, _, _)| *known == name) {
        return (headers(kind), *text).into_response();
    }
    if let Some((_, bytes)) = PNGS.iter().find(|(known, _)| *known == name) {
        return (headers("image/png"), *bytes).into_response();
    }
    let count = name.strip_prefix("count-").and_then(|rest| rest.strip_suffix(".svg"));
    match count.and_then(|count| count.parse().ok()) {
        Some(count) => (headers(SVG), icon_with_count(count)).into_response(),
        None => StatusCode::NOT_FOUND.into_response(),
    }
}

/// Returns the icon of a tab with the number of Inbox items on it.
fn icon_with_count(count: u32) -> String {
    let (label, size) = if count > 9 { ("9+".to_owned(), 14) } else { (count.to_string(), 18) };
    let badge = format!(
        "<circle cx=\"21\" cy=\"21\" r=\"11\" fill=\"#d92d20\"/><text x=\"21\" y=\"27\" \
         font-family=\"sans-serif\" font-size=\"{size}\" font-weight=\"700\" fill=\"#fff\" \
         text-anchor=\"middle\">{label}</text></svg>"
    );
    ICON.replace("</svg>", &badge)
}
