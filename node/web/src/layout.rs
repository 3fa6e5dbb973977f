//! The layout around every page: head, navigation and notices.

use axum::http::HeaderValue;
use axum::http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS,
};
use axum::response::{IntoResponse, Response};
use data_encoding::HEXLOWER;
use maud::{DOCTYPE, Markup, PreEscaped, html};
use nexus_contract::ApiError;
use sha2::{Digest as _, Sha256};

use crate::address::link;
use crate::visit::Visit;
use crate::{SECTIONS, files, ui};

/// Nothing is loaded from elsewhere, and no text can become a script.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
                      connect-src 'self'; form-action 'self'; base-uri 'none'; \
                      frame-ancestors 'none'";

/// The contents of a page, without the layout.
#[derive(Debug)]
pub(crate) struct View {
    /// The title.
    pub(crate) title: String,
    /// The contents, with the heading.
    pub(crate) body: Markup,
}

impl View {
    /// Creates a view.
    pub(crate) fn new(title: impl Into<String>, body: Markup) -> Self {
        Self { title: title.into(), body }
    }
}

/// A complete HTML document, as a response.
#[derive(Debug)]
pub(crate) struct Document(Markup);

impl IntoResponse for Document {
    fn into_response(self) -> Response {
        let headers = [
            (CONTENT_TYPE, "text/html; charset=utf-8"),
            (CONTENT_SECURITY_POLICY, POLICY),
            (X_CONTENT_TYPE_OPTIONS, "nosniff"),
            // Without any referrer, browsers do not say where a form comes from.
            (REFERRER_POLICY, "same-origin"),
            (CACHE_CONTROL, "no-store"),
        ];
        let headers = headers.map(|(name, value)| (name, HeaderValue::from_static(value)));
        (headers, self.0.into_string()).into_response()
    }
}

/// Returns a complete page, with an optional notice.
pub(crate) async fn page(visit: &Visit<'_>, view: View, notice: Option<Markup>) -> Document {
    let title = view.title.clone();
    let content = content(visit, &view).await;
    let notice = html! {
        div #notice role="status" {
            @if let Some(notice) = notice {
                div.card { (notice) button.close type="button" { "Close" } }
            }
        }
    };
    document(
        &title,
        "signed-in",
        &html! {
            div #live data-version=(version(&content)) data-build=(files::build())
            data-person=(visit.person) {
                (PreEscaped(content))
            }
            (notice)
        },
    )
}

/// Renders the part of a page that updates live.
pub(crate) async fn content(visit: &Visit<'_>, view: &View) -> String {
    let inbox_count = visit.inbox().await.count();
    let here = visit.address.parts().first().copied().unwrap_or_default();
    html! {
        header {
            a.skip href="#main" { "Skip to the content" }
            a.brand href="/" { "nexus" }
            nav aria-label="Sections" {
                @for (section, title) in SECTIONS {
                    @let path = if section.is_empty() { "/".to_owned() } else { link(&[section]) };
                    a href=(path) aria-current=[(section == here).then_some("page")] {
                        (title)
                        @if section.is_empty() && inbox_count > 0 {
                            " " span.count { (inbox_count) }
                        }
                    }
                }
            }
            p.me { "You are " b { bdi { (visit.name()) } } ", on " (visit.node().name()) "." }
        }
        main #main tabindex="-1" data-title=(view.title) {
            (warnings(visit))
            (view.body)
        }
    }
    .into_string()
}

/// Renders warnings about a missing quorum or stale data.
fn warnings(visit: &Visit<'_>) -> Markup {
    let reason = visit.node().readiness_error();
    let stale = visit.stale();
    html! {
        @if let Some(reason) = reason {
            div.card.bad role="alert" {
                p { b { "Changes cannot be saved right now. Messages are queued and sent later." } }
                p { (reason.to_string()) }
            }
        }
        @if let Some(as_of) = stale {
            p.card.fair {
                "This page may be out of date. Last update"
                @if ui::is_time(&as_of) { " at " (ui::time(&as_of)) }
                @else { ": " (as_of) }
                "."
            }
        }
    }
}

/// Returns an error page.
pub(crate) async fn error_page(visit: &Visit<'_>, error: &ApiError) -> Document {
    let body = html! {
        h1 { "That did not work" }
        (crate::error::render(error, visit.address))
        p { a href="/" { "Back to the Inbox" } }
    };
    page(visit, View::new("That did not work", body), None).await
}

/// Returns the page for a browser that is not signed in.
pub(crate) fn signed_out(node: &str, had_link: bool) -> Document {
    document(
        "nexus",
        if had_link { "used-link" } else { "unknown" },
        &html! {
            main #main.stranger {
                h1 { "nexus" }
                @if had_link { p { b { "This link has expired or was already used." } } }
            p { "You are not signed in to nexus on " b { (node) } "." }
                p { "To sign in, run this on that machine:" }
                pre { "nexus open" }
                p.quiet { "Or, for a phone: " code { "nexus open --phone" } }
            }
        },
    )
}

/// Returns a whole page. `state` tells `session.js` whether the request had a session.
fn document(title: &str, state: &str, body: &Markup) -> Document {
    Document(html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta name="color-scheme" content="light dark";
                title { (title) " · nexus" }
                link rel="icon" href=(files::address("icon.svg"));
                link rel="stylesheet" href=(files::address("page.css"));
                script src=(files::address("session.js")) data-state=(state) {}
                script src=(files::address("page.js")) defer {}
            }
            body { (body) }
        }
    })
}

/// Returns the hash that identifies a page's content.
pub(crate) fn version(content: &str) -> String {
    short_hash(Sha256::new_with_prefix(content))
}

/// Returns the beginning of a hash.
pub(crate) fn short_hash(hash: Sha256) -> String {
    HEXLOWER.encode(&hash.finalize()).chars().take(16).collect()
}
