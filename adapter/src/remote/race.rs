//! Connects to whichever node answers first.
//!
//! The first route gets a head start, so that a healthy node keeps its clients. Then all others are
//! tried at once. Last, the LAN is searched, and a container tries its host. Each attempt has a
//! thread, because a DNS lookup has no timeout. The threads of the losers end by themselves.

use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use std::time::Duration;

use super::dial::{Dialer, Failure, Link, Route};
use super::known_nodes::LEARNED_MAX;
use super::mdns;
use crate::blocking_http::Deadline;

/// The time for which one stage runs alone, unless it fails earlier.
const HEAD_START: Duration = Duration::from_millis(400);
/// The maximum number of routes to try. Anybody on the LAN can announce more.
const ROUTES_MAX: usize = 2 * LEARNED_MAX;

enum Event {
    Dialled(Result<Link, Failure>),
    Announced(Vec<String>),
    BrowseEnded,
}

/// One attempt to connect.
pub(super) struct Race<'a> {
    pub(super) dialer: &'a Arc<Dialer>,
    /// The routes, best first.
    pub(super) routes: Vec<Route>,
    /// The routes that have just failed. They are not tried, even if they are announced.
    pub(super) excluded: Vec<Route>,
    /// The routes for the last stage. Their failures would only confuse, and are not reported.
    pub(super) guesses: Vec<Route>,
    pub(super) uses_mdns: bool,
    pub(super) deadline: Deadline,
}

impl Race<'_> {
    /// Returns the first connection, or else the failure of each route.
    pub(super) fn run(mut self) -> Result<Link, Vec<Failure>> {
        let (sender, events) = channel();
        let head_start = HEAD_START.min(self.deadline.remaining() / 4);
        let mut later = std::mem::take(&mut self.routes);
        later.retain(|route| !self.excluded.contains(route));
        self.guesses.retain(|route| !later.contains(route));
        let guesses = self.guesses.clone();
        let first = (!later.is_empty()).then(|| later.remove(0));
        let mut pending = self.dial(first, &sender);
        let mut next_stage = Deadline::after(head_start);
        let mut failures = Vec::new();
        let mut is_browsing = false;
        while !self.deadline.has_passed() {
            if pending.is_empty() || next_stage.has_passed() {
                if later.is_empty() {
                    is_browsing |= std::mem::take(&mut self.uses_mdns) && self.browse(&sender);
                    let guesses = std::mem::take(&mut self.guesses);
                    pending.extend(self.dial(guesses, &sender));
                    next_stage = self.deadline;
                } else {
                    pending.extend(self.dial(std::mem::take(&mut later), &sender));
                    next_stage = Deadline::after(head_start);
                }
                if pending.is_empty() && !is_browsing {
                    break;
                }
            }
            match events.recv_timeout(next_stage.min(self.deadline).remaining()) {
                Ok(Event::Dialled(Ok(link))) => return Ok(link),
                Ok(Event::Dialled(Err(failure))) => {
                    pending.retain(|route| *route != failure.route);
                    failures.push(failure);
                }
                Ok(Event::Announced(addresses)) => {
                    pending.extend(self.dial(addresses.into_iter().map(Route::Tls), &sender));
                }
                Ok(Event::BrowseEnded) => is_browsing = false,
                Err(_timeout) => {}
            }
        }
        failures.extend(pending.iter().map(|route| Failure::absent(route, "no answer")));
        failures.retain(|failure| !guesses.contains(&failure.route));
        Err(failures)
    }

    /// Starts to dial the routes that were not tried yet, and returns them.
    fn dial(
        &mut self,
        routes: impl IntoIterator<Item = Route>,
        sender: &Sender<Event>,
    ) -> Vec<Route> {
        let mut started = Vec::new();
        for route in routes {
            if self.excluded.contains(&route) || self.excluded.len() >= ROUTES_MAX {
                continue;
            }
            self.excluded.push(route.clone());
            started.push(route.clone());
            let dialer = Arc::clone(self.dialer);
            let deadline = self.deadline;
            let target = route.clone();
            let results = sender.clone();
            // A send fails only after the race has ended.
            let work = move || results.send(Event::Dialled(dialer.dial(&target, deadline))).is_ok();
            if let Err(error) = std::thread::Builder::new().spawn(work) {
                sender.send(Event::Dialled(Err(Failure::from_io(&route, &error)))).ok();
            }
        }
        started
    }

    /// Starts to search the LAN. Returns whether the search runs.
    fn browse(&self, sender: &Sender<Event>) -> bool {
        let Some(pin) = self.dialer.url.authority.clone() else { return false };
        let sender = sender.clone();
        let deadline = self.deadline;
        let work = move || {
            mdns::browse(&pin, deadline, |found| sender.send(Event::Announced(found)).is_ok());
            sender.send(Event::BrowseEnded).ok();
        };
        std::thread::Builder::new().spawn(work).is_ok()
    }
}
