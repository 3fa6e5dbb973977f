//! Live updates: sends an open page again whenever its content changes.
//!
//! The node keeps no state between connections. A browser states its version, also after a lost
//! connection or a restart of the node, and gets the current one if that differs.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::http::HeaderMap;
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse as _, Response};
use futures::stream;
use nexus_node_coding::WatchTarget;
use nexus_node_http::node::Node;
use nexus_node_tools::messaging::posting;
use nexus_node_tools::visitors::OpenPage;
use nexus_raft::{Hint, MemberState};
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::RecvError;
use tokio::time::Instant;

use crate::address::Address;
use crate::sessions::Browser;
use crate::visit::Visit;
use crate::{WebUi, files, layout};

/// The poll interval for changes that are not in the log, such as which members are reachable.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The interval between keep-alive messages on an idle connection.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(30);
/// Limits rendering to about one part in this many of the time. A page with a running agent may use
/// half, so that its output appears at once.
const RENDER_DELAY_FACTOR: u32 = 20;
/// The shortest delay between two updates.
const RENDER_DELAY_MIN: Duration = Duration::from_millis(20);
/// The longest delay, so that a change appears within a second.
const RENDER_DELAY_MAX: Duration = Duration::from_millis(700);

/// A page that is open in a browser.
struct Live {
    web: Arc<WebUi>,
    browser: Browser,
    address: Address,
    /// The version that the browser has.
    version: String,
    /// The local status at the last render.
    seen: Option<LocalStatus>,
    /// The coding agent activity that the page follows.
    follows: Option<WatchTarget>,
    hints: Receiver<Hint>,
    /// The earliest time of the next render.
    rests_until: Instant,
    /// Set once the browser was told that its session has ended.
    is_signed_out: bool,
    _open: OpenPage,
}

/// The state that a page shows but that is not in the log.
#[derive(PartialEq, Eq)]
struct LocalStatus {
    is_ready: bool,
    leader: Option<u64>,
    members: Vec<(u64, MemberState)>,
    waiting: usize,
    asking: usize,
}

/// Streams the versions of a page, starting with the first that the browser does not have.
pub(crate) fn stream(
    web: Arc<WebUi>,
    browser: Browser,
    address: Address,
    headers: &HeaderMap,
) -> Response {
    let last = headers.get("last-event-id").and_then(|id| id.to_str().ok());
    let version = last.or(address.get("live")).unwrap_or_default().to_owned();
    let live = Live {
        version,
        seen: None,
        is_signed_out: false,
        follows: None,
        hints: web.node.cluster.hints(),
        rests_until: Instant::now(),
        _open: web.node.visitors.open_page(&browser.person),
        web,
        browser,
        address,
    };
    let events = stream::unfold(live, |mut live| async move {
        let event = live.next().await?;
        Some((Ok::<_, Infallible>(event), live))
    });
    Sse::new(events).keep_alive(KeepAlive::new().interval(KEEP_ALIVE_INTERVAL)).into_response()
}

impl Live {
    /// Waits for another version; `None` if there will be none on this connection.
    async fn next(&mut self) -> Option<Event> {
        // The browser may be running the script of an older version.
        if self.address.get("build").is_some_and(|build| build != files::build()) {
            self.address = Address::default();
            return Some(Event::default().event("reload").data("now"));
        }
        loop {
            if self.seen.is_some() && !self.is_signed_out {
                self.change().await?;
            }
            if !self.web.browsers.is_valid(&self.browser) {
                let is_told = std::mem::replace(&mut self.is_signed_out, true);
                return (!is_told).then(|| Event::default().event("signed-out").data("now"));
            }
            let since = Instant::now();
            self.seen = Some(LocalStatus::of(&self.web.node));
            let visit = Visit::new(&self.web, &self.browser, &self.address);
            // If the page no longer exists, the browser keeps its last version.
            let Ok(view) = crate::view(&visit).await else { continue };
            let content = layout::content(&visit, &view).await;
            self.follows = visit.follows();
            let is_live = matches!(self.follows, Some(WatchTarget::Run { .. }));
            let rest =
                since.elapsed().saturating_mul(if is_live { 1 } else { RENDER_DELAY_FACTOR });
            let rest = rest.clamp(RENDER_DELAY_MIN, RENDER_DELAY_MAX);
            self.rests_until = Instant::now() + rest;
            let version = layout::version(&content);
            if version != self.version {
                self.version.clone_from(&version);
                // A bare CR would end a line of the stream.
                return Some(Event::default().id(version).data(content.replace('\r', "&#13;")));
            }
        }
    }

    /// Waits until something may have changed; `None` if the node stops.
    async fn change(&mut self) -> Option<()> {
        let node = Arc::clone(&self.web.node);
        let rests_until = self.rests_until;
        let seen = &self.seen;
        let (agents, person) = (&node.agents, &self.browser.person);
        let (follows, browser, browsers) = (&self.follows, &self.browser, &self.web.browsers);
        let hints = &mut self.hints;
        let news = async {
            match follows {
                Some(follows) => agents.watcher.wait_for_change(person, follows).await,
                None => std::future::pending().await,
            }
        };
        let changed = async {
            tokio::time::sleep_until(rests_until).await;
            tokio::pin!(news);
            loop {
                tokio::select! {
                    hint = hints.recv() => match hint {
                        Ok(Hint::Applied { events, .. }) if events.is_empty() => {}
                        Ok(_) | Err(RecvError::Lagged(_)) => return Some(()),
                        Err(RecvError::Closed) => return None,
                    },
                    () = &mut news => return Some(()),
                    () = tokio::time::sleep_until(nexus_rt::next_aligned_tick(POLL_INTERVAL)) => {
                        let has_changed = seen.as_ref() != Some(&LocalStatus::of(&node));
                        if has_changed || !browsers.is_valid(browser) {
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
    fn of(node: &Node) -> Self {
        let status = node.cluster.local_status();
        Self {
            is_ready: node.readiness_error().is_none(),
            leader: status.leader,
            members: status.members.iter().map(|member| (member.id, member.state)).collect(),
            waiting: posting::queued_count(&node.context),
            asking: node.agents.approver.access_requests().len(),
        }
    }
}
