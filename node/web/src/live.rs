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
struct LivePage {
    web: Arc<WebUi>,
    browser: Browser,
    address: Address,
    /// The version that the browser has.
    version: String,
    /// The local status at the last render.
    last_status: Option<LocalStatus>,
    /// The coding agent activity that the page follows.
    follows: Option<WatchTarget>,
    hints: Receiver<Hint>,
    /// The earliest time of the next render.
    next_render_at: Instant,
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
    queued_messages: usize,
    access_requests: usize,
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
    let live = LivePage {
        version,
        last_status: None,
        is_signed_out: false,
        follows: None,
        hints: web.node.cluster.hints(),
        next_render_at: Instant::now(),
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

impl LivePage {
    /// Waits for another version; `None` if there will be none on this connection.
    async fn next(&mut self) -> Option<Event> {
        // The browser may be running the script of an older version.
        if self.address.get("build").is_some_and(|build| build != files::build()) {
            self.address = Address::default();
            return Some(Event::default().event("reload").data("now"));
        }
        loop {
            if self.last_status.is_some() && !self.is_signed_out {
                self.wait_for_change().await?;
            }
            if !self.web.browsers.is_valid(&self.browser) {
                let was_notified = std::mem::replace(&mut self.is_signed_out, true);
                return (!was_notified).then(|| Event::default().event("signed-out").data("now"));
            }
            let since = Instant::now();
            self.last_status = Some(LocalStatus::of(&self.web.node));
            let visit = Visit::new(&self.web, &self.browser, &self.address);
            // If the page no longer exists, the browser keeps its last version.
            let Ok(view) = crate::view(&visit).await else { continue };
            let content = layout::content(&visit, &view).await;
            self.follows = visit.follows();
            let is_live = matches!(self.follows, Some(WatchTarget::Run { .. }));
            let delay =
                since.elapsed().saturating_mul(if is_live { 1 } else { RENDER_DELAY_FACTOR });
            let delay = delay.clamp(RENDER_DELAY_MIN, RENDER_DELAY_MAX);
            self.next_render_at = Instant::now() + delay;
            let version = layout::version(&content);
            if version != self.version {
                self.version.clone_from(&version);
                // A bare CR would end a line of the stream.
                return Some(Event::default().id(version).data(content.replace('\r', "&#13;")));
            }
        }
    }

    /// Waits until something may have changed; `None` if the node stops.
    async fn wait_for_change(&mut self) -> Option<()> {
        let node = Arc::clone(&self.web.node);
        let next_render_at = self.next_render_at;
        let last_status = &self.last_status;
        let (agents, person) = (&node.agents, &self.browser.person);
        let (follows, browser, browsers) = (&self.follows, &self.browser, &self.web.browsers);
        let hints = &mut self.hints;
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
                    () = tokio::time::sleep_until(nexus_rt::next_aligned_tick(POLL_INTERVAL)) => {
                        let has_changed = last_status.as_ref() != Some(&LocalStatus::of(&node));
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
            queued_messages: posting::queued_count(&node.context),
            access_requests: node.agents.approver.access_requests().len(),
        }
    }
}
