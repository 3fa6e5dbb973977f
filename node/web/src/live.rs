//! Live updates: sends an open page again whenever its content changes.
//!
//! Browsers keep few connections to one address, so all tabs share one stream, which
//! `node/web/page/connection.js` opens again whenever the set of tabs changes.
//!
//! The node keeps no state between connections. A browser states its version, also after a lost
//! connection or a restart of the node, and gets the current one if that differs.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::http::header::CONNECTION;
use axum::http::{HeaderMap, Uri};
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse as _, Response};
use futures::{StreamExt as _, stream};
use nexus_contract::inbox::Item;
use nexus_domain::{NodeId, mail};
use nexus_node_coding::WatchTarget;
use nexus_node_core::posting;
use nexus_node_http::node::Node;
use nexus_raft::{Hint, MemberState, MemberStatus};
use serde_json::json;
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::RecvError;
use tokio::time::Instant;

use crate::address::Address;
use crate::sessions::Browser;
use crate::strings::Language;
use crate::visit::Visit;
use crate::{WebUi, demo, files, inbox, layout};

/// The poll interval for changes that are not in the log, such as which members are reachable.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The interval between renders of a visible page that shows the links between machines.
const LINKS_INTERVAL: Duration = Duration::from_millis(750);
/// The interval between keep-alive messages on an idle connection.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(30);
/// Limits rendering to about one part in this many of the time. A page with a running agent may use
/// half, so that its output appears at once.
const RENDER_DELAY_FACTOR: u32 = 20;
/// The shortest delay between two updates.
const RENDER_DELAY_MIN: Duration = Duration::from_millis(20);
/// The longest delay, so that a change appears within a second.
const RENDER_DELAY_MAX: Duration = Duration::from_millis(700);
/// The shortest delay between two updates of a hidden tab.
const HIDDEN_DELAY_MIN: Duration = Duration::from_secs(2);
/// The longest delay before a page that lacks data is rendered again.
const RETRY_DELAY_MAX: Duration = Duration::from_secs(30);
/// The maximum number of tabs on one stream.
const TABS_MAX: usize = 32;

/// The thing that a part of a stream keeps up to date.
enum Target {
    /// The count and the unseen items of the Inbox.
    Inbox,
    /// A page. On a shared stream, `tab` is the id of its tab.
    Page { tab: Option<String>, address: Address, attention: Attention },
}

/// The attention that a person pays to a tab.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Attention {
    Hidden,
    Visible,
    /// The tab has the focus and was used recently, so the person sees what it shows.
    Reading,
}

/// Sends a [`Target`] whenever it changes.
struct Subscription {
    web: Arc<WebUi>,
    browser: Browser,
    language: Language,
    target: Target,
    /// The version that the browser has.
    version: String,
    /// The local status at the last render.
    last_status: Option<LocalStatus>,
    /// The coding agent activity that the page follows.
    follows: Option<WatchTarget>,
    /// The delay before another render, if the last one lacked data. It doubles with each retry.
    retry_delay: Option<Duration>,
    /// True if the page is visible, and shows the links between machines.
    watches_links: bool,
    hints: Receiver<Hint>,
    /// The earliest time of the next render.
    next_render_at: Instant,
    /// Set once the browser was told that its session has ended.
    is_signed_out: bool,
}

/// The state that a page shows, and whose changes cause no event.
#[derive(PartialEq, Eq)]
struct LocalStatus {
    is_ready: bool,
    is_electing: bool,
    leader: Option<NodeId>,
    /// Each member with its state, and whether it has stopped answering.
    members: Vec<(NodeId, MemberState, bool)>,
    queued_messages: usize,
    refused_messages: usize,
    /// The number of queued changes that wait, and of those that were refused.
    actions: (usize, usize),
    access_requests: usize,
    /// The number of the last direct message or mention that the person has read.
    read_upto: Option<u64>,
    /// The number of messages that the person has read from the outbox.
    read_locally: usize,
    demo: Option<demo::guide::Shown>,
}

/// Streams the Inbox and the pages of a browser's tabs.
///
/// The query has `build`, a `tab=ID,VERSION,ATTENTION,URL` for each tab, and `alerts` if the
/// browser shows notifications.
pub(crate) fn shared_stream(web: &Arc<WebUi>, browser: &Browser, uri: &Uri) -> Response {
    let query = form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes());
    let tabs = query.filter(|(name, _)| name == "tab").filter_map(|(_, tab)| parse_tab(&tab));
    let targets = tabs.take(TABS_MAX).chain([(Target::Inbox, String::new())]).collect();
    respond(web, browser, &Address::of(uri), targets)
}

/// Streams the versions of one page, starting with the first that the client does not have.
pub(crate) fn page_stream(
    web: &Arc<WebUi>,
    browser: &Browser,
    address: &Address,
    headers: &HeaderMap,
) -> Response {
    let last = headers.get("last-event-id").and_then(|id| id.to_str().ok());
    let version = last.or(address.get("live")).unwrap_or_default().to_owned();
    let page = Target::Page { tab: None, address: address.clone(), attention: Attention::Visible };
    respond(web, browser, address, vec![(page, version)])
}

/// Parses a tab of a shared stream into its page and the version that it has.
fn parse_tab(text: &str) -> Option<(Target, String)> {
    let mut fields = text.splitn(4, ',');
    let tab = fields.next()?;
    let version = fields.next()?;
    let attention = match fields.next()? {
        "hidden" => Attention::Hidden,
        "visible" => Attention::Visible,
        "reading" => Attention::Reading,
        _ => return None,
    };
    let address = Address::of(&fields.next()?.parse().ok()?);
    let page = Target::Page { tab: Some(tab.to_owned()), address, attention };
    tab.bytes().all(|byte| byte.is_ascii_alphanumeric()).then(|| (page, version.to_owned()))
}

fn respond(
    web: &Arc<WebUi>,
    browser: &Browser,
    request: &Address,
    targets: Vec<(Target, String)>,
) -> Response {
    // The browser may be running the scripts of an older version.
    if request.get("build").is_some_and(|build| build != files::build()) {
        let reload = Ok::<_, Infallible>(Event::default().event("reload").data("now"));
        return Sse::new(stream::iter([reload])).into_response();
    }
    let subscriptions = targets.into_iter().map(|(target, version)| {
        let subscription = Subscription {
            web: Arc::clone(web),
            browser: browser.clone(),
            language: Language::current(),
            target,
            version,
            last_status: None,
            follows: None,
            retry_delay: None,
            watches_links: false,
            hints: web.node.cluster.hints(),
            next_render_at: Instant::now(),
            is_signed_out: false,
        };
        let events = stream::unfold(subscription, |mut subscription| async move {
            let event = subscription.language.scope(Box::pin(subscription.next())).await?;
            Some((event, subscription))
        });
        events.boxed()
    });
    let alerts = request.get("alerts").map(|_| web.node.notifier.browser_notifies(&browser.person));
    let guards = (web.node.visitors.open_page(&browser.person), alerts);
    let events = stream::select_all(subscriptions).map(move |event| {
        let _held_until_the_stream_ends = &guards;
        Ok::<_, Infallible>(event)
    });
    let events = Sse::new(events).keep_alive(KeepAlive::new().interval(KEEP_ALIVE_INTERVAL));

    // To reuse the connection, Chromium may read a closed stream for five more seconds. Items that
    // arrive meanwhile would count as seen on a page that the person has left.
    ([(CONNECTION, "close")], events).into_response()
}

/// Returns the keys of the Inbox's items, and the items that the person has not seen, as JSON.
async fn inbox_state(visit: &Visit<'_>) -> String {
    let loaded = visit.inbox().await;
    let items = loaded.items();
    let titles = inbox::titles(loaded);
    let unseen = items.iter().filter(|it| !visit.node().notifier.is_seen(visit.person, &it.key));
    let alert = |item: &Item| {
        let title = inbox::headline(item);
        let body = titles.get(&item.key).unwrap_or(&item.title);
        json!({"key": item.key, "title": title, "body": body, "link": item.link})
    };
    let keys: Vec<_> = items.iter().map(|item| &item.key).collect();
    json!({"keys": keys, "unseen": unseen.map(alert).collect::<Vec<_>>()}).to_string()
}

impl Subscription {
    /// Waits for another version; `None` if there will be none on this connection.
    async fn next(&mut self) -> Option<Event> {
        loop {
            if self.last_status.is_some() && !self.is_signed_out {
                self.wait_for_change().await?;
            }
            if !self.web.browsers.is_valid(&self.browser) {
                let was_notified = std::mem::replace(&mut self.is_signed_out, true);
                return (!was_notified).then(|| Event::default().event("signed-out").data("now"));
            }
            let since = Instant::now();
            let is_first = self.last_status.is_none();
            self.last_status = Some(LocalStatus::of(&self.web.node, &self.browser.person));
            let (content, version) = self.render(is_first).await;
            self.next_render_at = Instant::now() + self.delay_after(since.elapsed());
            if version == self.version {
                continue;
            }
            self.version.clone_from(&version);
            let event = match &self.target {
                Target::Inbox => Event::default().event("inbox"),
                Target::Page { tab: None, .. } => Event::default().id(version),
                Target::Page { tab: Some(tab), .. } => {
                    Event::default().event("page").id(format!("{tab},{version}"))
                }
            };
            // A bare CR would end a line of the stream.
            return Some(event.data(content.replace('\r', "&#13;")));
        }
    }

    /// Returns the content and its version, or else the notice that the page is out of date.
    async fn render(&mut self, is_first: bool) -> (String, String) {
        let Target::Page { address, attention, .. } = &self.target else {
            let address = Address::default();
            let state = inbox_state(&Visit::new(&self.web, &self.browser, &address)).await;
            let version = layout::version(&state);
            return (state, version);
        };
        let next_delay = self.retry_delay.take().map_or(POLL_INTERVAL, |it| it.saturating_mul(2));
        let next_delay = Some(next_delay.min(RETRY_DELAY_MAX));
        let visit = Visit::new(&self.web, &self.browser, address);
        let view = match crate::view(&visit).await {
            Ok(view) => view,
            Err(error) => {
                self.retry_delay = next_delay;
                // A watch that is refused too would end at once, again and again.
                self.follows = None;
                return layout::outdated(&error, address);
            }
        };
        let content = layout::content(&visit, &view).await;
        self.follows = visit.follows();
        self.watches_links = visit.silent_machines().is_some() && *attention != Attention::Hidden;
        if visit.is_incomplete() {
            self.retry_delay = next_delay;
        }
        if *attention == Attention::Reading {
            self.web.node.notifier.mark_seen(visit.person, visit.shown_items().await);
            // A tab subscribes again when the person returns to it. A live update is not a visit.
            if is_first && address.parts().is_empty() {
                self.web.node.notifier.mark_visit(visit.person);
            }
        }
        let version = layout::version(&content);
        (content, version)
    }

    /// Returns the pause after a render that took `spent`.
    fn delay_after(&self, spent: Duration) -> Duration {
        if matches!(self.target, Target::Page { attention: Attention::Hidden, .. }) {
            return spent.saturating_mul(RENDER_DELAY_FACTOR).max(HIDDEN_DELAY_MIN);
        }
        let is_running = matches!(self.follows, Some(WatchTarget::Run { .. }));
        let delay = spent.saturating_mul(if is_running { 1 } else { RENDER_DELAY_FACTOR });
        delay.clamp(RENDER_DELAY_MIN, RENDER_DELAY_MAX)
    }

    /// Waits until something may have changed; `None` if the node stops.
    async fn wait_for_change(&mut self) -> Option<()> {
        let node = Arc::clone(&self.web.node);
        let next_render_at = self.next_render_at;
        let retry_at = self.retry_delay.map(|delay| Instant::now() + delay);
        let last_status = &self.last_status;
        let agents = &node.agents;
        let person = &self.browser.person;
        let follows = &self.follows;
        let browser = &self.browser;
        let browsers = &self.web.browsers;
        let hints = &mut self.hints;
        let watches_links = self.watches_links;
        let links_due = nexus_rt::next_aligned_tick(LINKS_INTERVAL);
        let agent_activity = async {
            match follows {
                Some(follows) => agents.watcher.wait_for_change(person, follows).await,
                None => std::future::pending().await,
            }
        };
        let changed = async {
            tokio::time::sleep_until(next_render_at).await;
            tokio::pin!(agent_activity);
            loop {
                tokio::select! {
                    hint = hints.recv() => match hint {
                        Ok(Hint::Applied { events, .. }) if events.is_empty() => {}
                        Ok(_) | Err(RecvError::Lagged(_)) => return Some(()),
                        Err(RecvError::Closed) => return None,
                    },
                    () = &mut agent_activity => return Some(()),
                    () = tokio::time::sleep_until(links_due), if watches_links => return Some(()),
                    () = tokio::time::sleep_until(nexus_rt::next_aligned_tick(POLL_INTERVAL)) => {
                        let status = LocalStatus::of(&node, person);
                        let has_changed = last_status.as_ref() != Some(&status);
                        let is_retry_due = retry_at.is_some_and(|at| at <= Instant::now());
                        if has_changed || is_retry_due || !browsers.is_valid(browser) {
                            return Some(());
                        }
                    }
                }
            }
        };
        let changed = tokio::select! {
            biased;
            () = node.wait_for_stop() => None,
            changed = changed => changed,
        };
        // One render covers all changes so far.
        while hints.try_recv().is_ok() {}
        changed
    }
}

impl LocalStatus {
    fn of(node: &Node, person: &str) -> Self {
        let status = node.cluster.local_status();
        let next = node.cluster.read_local(|view| mail::next(view, person, 1, None));
        let local = node.context.outbox.addressed_to(person);
        let observed = |member: &MemberStatus| {
            (member.id, member.state, member.link.is_some_and(|link| link.is_silent))
        };
        Self {
            is_ready: node.readiness_error().is_none(),
            is_electing: node.cluster.is_electing(),
            leader: status.leader,
            members: status.members.iter().map(observed).collect(),
            queued_messages: posting::queued_count(&node.context),
            refused_messages: node.context.outbox.refused_count(),
            actions: node.context.actions.counts(),
            access_requests: node.agents.approver.access_requests().len(),
            read_upto: next.ok().map(|next| next.again.after),
            read_locally: local.iter().filter(|message| message.was_read()).count(),
            demo: demo::guide::shown(&node.context.data),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tab_keeps_the_commas_of_its_url_and_malformed_tabs_are_ignored() {
        let Some((Target::Page { address, .. }, version)) = parse_tab("a1,v,hidden,/search?q=a,b")
        else {
            panic!("the tab is valid");
        };
        assert_eq!((address.get("q"), version.as_str()), (Some("a,b"), "v"));
        for malformed in ["", "a,v,hidden", "a,v,loud,/", "a\nb,v,hidden,/", "a,v,hidden,/a b"] {
            assert!(parse_tab(malformed).is_none(), "{malformed:?}");
        }
    }
}
