//! The layout around every page: head, navigation, header and notices.

use axum::http::HeaderValue;
use axum::http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS,
};
use axum::response::{IntoResponse, Response};
use data_encoding::HEXLOWER;
use maud::{DOCTYPE, Markup, PreEscaped, html};
use nexus_contract::{ApiError, ErrorCode};
use nexus_rt::terminal::escaped;
use serde_json::json;
use sha2::{Digest as _, Sha256};

use crate::address::Address;
use crate::strings::{Language, errors, layout as strings, machines, ui as words};
use crate::ui::{self, Tone, lucide};
use crate::view::{View, Width};
use crate::visit::Visit;
use crate::{files, navigation};

/// Nothing is loaded from elsewhere, and no text can become a script. Unsent images are blobs.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; \
                      img-src 'self' blob:; connect-src 'self'; manifest-src 'self'; \
                      form-action 'self'; base-uri 'none'; frame-ancestors 'none'";

/// An HTML document or a part of one, as a response.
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

/// Returns the body of a view alone.
pub(crate) fn part(view: View) -> Document {
    Document(view.body)
}

/// Returns a complete page, with an optional notice.
pub(crate) async fn page(visit: &Visit<'_>, view: View, notice: Option<Markup>) -> Document {
    let content = content(visit, &view).await;
    let version = version(&content);
    whole_page(visit, &view, (content, version), notice)
}

/// Puts a page's content, with its version, into a document.
fn whole_page(
    visit: &Visit<'_>,
    view: &View,
    (content, version): (String, String),
    notice: Option<Markup>,
) -> Document {
    let body = html! {
        div #live data-version=(version) data-build=(files::build())
            data-person=(visit.person) data-strings=(script_strings()) { (PreEscaped(content)) }
        div #notice role="status" {
            @if let Some(notice) = notice {
                div.toast {
                    div { (notice) }
                    button.close type="button" { (words::close()) }
                }
            }
        }
        p #disconnected role="status" {
            (ui::icon(lucide::LuWifiOff)) (strings::disconnected())
        }
        div #outdated role="alert" {}
        (navigation::palette())
        (navigation::shortcuts())
    };
    document(&escaped(&view.title), "signed-in", &app_head(visit), &body)
}

/// Renders the elements with which a browser installs the web UI as an app.
///
/// The manifest is linked under the session's prefix, and its `start_url` is relative, so the app
/// starts under that prefix. On iOS, it gets a copy of the cookies, but none of `localStorage`.
fn app_head(visit: &Visit<'_>) -> Markup {
    html! {
        link rel="manifest" href={ (visit.browser.prefix()) (files::address("manifest.json")) };
        link rel="apple-touch-icon" href=(files::address("apple-touch-icon.png"));
        // The values of `--surface`.
        meta name="theme-color" media="(prefers-color-scheme: light)" content="#ffffff";
        meta name="theme-color" media="(prefers-color-scheme: dark)" content="#15161a";
    }
}

/// Returns the texts that scripts show, as JSON.
fn script_strings() -> String {
    let texts = json!({
        "close": words::close(),
        "copied": strings::copied(),
        "failed": strings::failed(),
        "formGone": strings::form_gone(),
        "justNow": strings::just_now(),
        "moreWaiting": strings::more_waiting(),
        "sessionEnded": strings::session_ended(),
        "unanswered": strings::unanswered(),
        "updated": strings::updated(),
    });
    texts.to_string()
}

/// Renders the part of a page that updates live.
pub(crate) async fn content(visit: &Visit<'_>, view: &View) -> String {
    let inbox_count = visit.inbox().await.count();
    let width = match view.width {
        Width::Column => "column",
        Width::Full => "full",
    };
    html! {
        (navigation::sidebar(visit, inbox_count))
        main #main tabindex="-1" data-title=(escaped(&view.title).as_ref()) {
            (header(visit, view))
            div #content.page-body.(width) { (view.body) }
        }
    }
    .into_string()
}

/// Renders the header and the warnings, which stay at the top of the screen.
fn header(visit: &Visit<'_>, view: &View) -> Markup {
    html! {
        div #page-head {
            (crate::demo::render(visit))
            div.page-title {
                @if let Some((title, path)) = &view.parent {
                    a.parent href=(path) {
                        (ui::icon(lucide::LuChevronLeft)) span { (ui::text(title)) }
                    }
                }
                @if let Some(symbol) = &view.symbol { (symbol) }
                h1 { (ui::text(&view.title)) }
                @if let Some(status) = &view.status { div #page-status { (status) } }
                div #page-actions.actions {
                    @if view.parent.is_none() {
                        a.icon-button.phone-only href="/search" data-palette
                            aria-label=(strings::search()) { (ui::icon(lucide::LuSearch)) }
                    }
                    @if let Some(actions) = &view.actions { (actions) }
                }
            }
            @if let Some(toolbar) = &view.toolbar { div #toolbar { (toolbar) } }
            div #warnings { (warnings(visit)) }
        }
    }
}

/// Renders warnings about a missing quorum, paused work or stale data.
fn warnings(visit: &Visit<'_>) -> Markup {
    // The Machines page explains an outage itself.
    let is_machines_page = visit.address.parts() == ["machines"];
    let outage = if is_machines_page { None } else { visit.node().readiness_error() };
    let catching_up = if outage.is_some() { visit.node().cluster.catching_up() } else { None };
    html! {
        @if let Some(progress) = catching_up {
            @let text = machines::catching_up(progress.applied, progress.target);
            (ui::callout(Tone::Attention, &html! { (text) }))
        } @else if outage.is_some() && visit.node().cluster.is_electing() {
            (ui::callout(Tone::Attention, &html! {
                p role="status" { b { (machines::electing()) } } p { (machines::writes_wait()) }
            }))
        } @else if let Some(reason) = outage {
            @let why = crate::reasons::plain(&reason.to_string());
            div role="alert" {
                (ui::callout(Tone::Danger, &html! {
                    p { b { (strings::read_only()) } }
                    @if visit.node().context.outbox.is_on() { p { (strings::outage_messages()) } }
                    p { a href="/machines" { (strings::outage_link()) } }
                    details { summary { (strings::outage_details()) } p { (why) } }
                }))
            }
        }
        (crate::pause::notice(visit))
        (crate::outbox::waiting(visit))
        @if let Some(as_of) = visit.stale() {
            // An unknown time is given in words.
            @let time = ui::time(&crate::reasons::plain(&as_of));
            (ui::callout(Tone::Attention, &html! { (strings::stale()) " " (time) }))
        }
    }
}

/// Returns an error page.
pub(crate) async fn error_page(visit: &Visit<'_>, error: &ApiError) -> Document {
    let (title, symbol) = if error.code == ErrorCode::NotFound {
        (errors::not_found(), lucide::LuSearchX)
    } else {
        (errors::title(), lucide::LuCircleAlert)
    };
    let body = html! {
        div.empty {
            span.empty-icon { (ui::icon(symbol)) }
            (crate::error::render(error, visit.address))
            div.actions { a.button.primary href="/" { (errors::back_to_inbox()) } }
        }
    };
    let view = View::new(title, body);
    // The page shows the error itself, so its stream need not report that error again.
    let (_, version) = outdated(error, visit.address);
    whole_page(visit, &view, (content(visit, &view).await, version), None)
}

/// Returns the notice for an open page that cannot be rendered again, and its version. The browser
/// keeps the page, which may have typed text.
pub(crate) fn outdated(error: &ApiError, address: &Address) -> (String, String) {
    let notice = html! { p { b { (strings::outdated()) } } (crate::error::render(error, address)) };
    let notice = notice.into_string();
    let version = format!("outdated-{}", version(&notice));
    (notice, version)
}

/// Returns the page for a browser that is not signed in.
pub(crate) fn signed_out(node: &str, had_link: bool) -> Document {
    let body = html! {
        main #main.signed-out {
            img src=(files::address("icon.svg")) alt="";
            h1 { (strings::signed_out(ui::isolated(node))) }
            @if had_link { (ui::callout(Tone::Attention, &html! { (strings::link_expired()) })) }
            p { (strings::sign_in()) }
            pre.output { "nexus open" }
            p.muted { (strings::sign_in_phone()) " " code { "nexus open --phone" } }
        }
    };
    document("nexus", if had_link { "used-link" } else { "unknown" }, &html! {}, &body)
}

/// Returns a whole page. `state` tells `session.js` whether the request had a session.
fn document(title: &str, state: &str, more_head: &Markup, body: &Markup) -> Document {
    Document(html! {
        (DOCTYPE)
        html lang=(Language::current().tag()) {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1, \
                    viewport-fit=cover, interactive-widget=resizes-content";
                meta name="color-scheme" content="light dark";
                title { (title) " · nexus" }
                link rel="icon" href=(files::address("icon.svg"));
                (more_head)
                link rel="stylesheet" href=(files::address("page.css"));
                script src=(files::address("session.js")) data-state=(state) {}
                @if state == "signed-in" {
                    script type="module" src=(files::address("main.js")) {}
                }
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
