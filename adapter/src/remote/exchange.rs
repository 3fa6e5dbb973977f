//! Sends one request, and fails over until a node has answered it.

use std::io::ErrorKind;
use std::time::Duration;

use nexus_contract::http::{AgentNodes, PATH_HEALTH, PATH_NODES};
use nexus_contract::{ApiError, ErrorCode};

use super::dial::{Failure, Link, Route};
use super::known_nodes::{KnownNodes, LEARNED_MAX, Period};
use super::race::Race;
use super::{Answer, CONNECT_TIMEOUT, QUICK_CONNECT_TIMEOUT, Remote, Request, Unanswered};
use crate::blocking_http::{Connection, Deadline, Response};

/// The time between the health checks of a silent node, and the timeout of each. A frozen node is
/// noticed within twice this time. Requests with a short timeout use a part of that instead.
const HEALTH_CHECK_INTERVAL: Duration = Duration::from_millis(1_500);
/// The longest timeout of a request that holds up an agent's turn.
const HOOK_TIMEOUT_MAX: Duration = Duration::from_secs(2);
/// The time after a slow failure in which hooks give up early.
const OUTAGE_TIME: Duration = Duration::from_secs(30);
/// The timeout for the list of nodes, which delays the response that the caller waits for.
const LIST_TIMEOUT: Duration = Duration::from_millis(500);
/// The time after which the list of nodes is requested again, after a success and a failure.
const LIST_INTERVALS: (Duration, Duration) = (Duration::from_secs(60), Duration::from_secs(5));

/// The end of an exchange with one node.
enum Step {
    Answered(Response),
    /// The request is to be sent on this connection instead.
    Moved(Link),
}

/// The state of one request.
struct Exchange<'a> {
    remote: &'a Remote,
    request: &'a Request<'a>,
    deadline: Deadline,
    /// The shared facts, as last read.
    known: KnownNodes,
    failures: Vec<Failure>,
    was_sent: bool,
}

impl Remote {
    /// Sends a request to the current node, or else to any other.
    pub(crate) fn send(&self, request: &Request<'_>) -> Result<Answer, Unanswered> {
        let known = self.cache.load();
        let is_hurried = request.timeout <= HOOK_TIMEOUT_MAX && known.outage.is_now();
        let slow = Deadline::after(QUICK_CONNECT_TIMEOUT);
        let mut exchange = Exchange {
            remote: self,
            request,
            deadline: Deadline::after(request.timeout),
            known,
            failures: Vec::new(),
            was_sent: false,
        };
        let response = exchange.run(is_hurried);
        let Exchange { failures, was_sent, .. } = exchange;
        if let Some(response) = response {
            return Ok(Answer { response, is_repeat: was_sent });
        }
        if slow.has_passed() && !is_hurried && !(request.is_abandoned)() {
            self.cache.update(|known| known.outage = Period::starting_now(OUTAGE_TIME));
        }
        Err(Unanswered { failures, was_sent })
    }
}

impl Exchange<'_> {
    fn run(&mut self, is_hurried: bool) -> Option<Response> {
        let bytes = self.remote.dialer.request(self.request.path, self.request.body);
        let mut link = if is_hurried {
            self.connect(QUICK_CONNECT_TIMEOUT)?
        } else {
            self.open_socket().or_else(|| self.connect(CONNECT_TIMEOUT))?
        };
        let mut without_quorum = None;
        loop {
            let failure = match self.exchange(&mut link, &bytes) {
                Ok(Step::Answered(response)) => match refusal_code(&response) {
                    Some(ErrorCode::Starting | ErrorCode::Stopping) => {
                        Failure::absent(&link.route, "the node is starting or stopping")
                    }
                    // This node may be cut off from the others, which the client still reaches.
                    Some(ErrorCode::NoQuorum) => {
                        without_quorum = Some(response);
                        Failure::absent(&link.route, "the node reaches no majority")
                    }
                    Some(_) | None => {
                        self.learn_nodes(&mut link.connection, &response);
                        return Some(response);
                    }
                },
                Ok(Step::Moved(other)) => {
                    link = other;
                    continue;
                }
                Err(error) => Failure::from_io(&link.route, &error),
            };
            self.failures.push(failure);
            if (self.was_sent && !self.request.is_repeatable) || (self.request.is_abandoned)() {
                return None;
            }
            // Without a quorum, the other nodes are most likely asleep.
            let timeout = if without_quorum.is_some() { self.silence() } else { CONNECT_TIMEOUT };
            let Some(other) = self.connect(timeout) else { return without_quorum };
            link = other;
        }
    }

    /// Connects to the socket if it is the current route. This takes no thread and no health check,
    /// so that a hook is as fast as on the node's own machine.
    fn open_socket(&mut self) -> Option<Link> {
        let path = self.remote.dialer.url.socket.as_ref()?;
        if self.known.current.is_some() {
            return None;
        }
        let route = Route::Socket(path.clone());
        match Connection::unix(path, self.deadline.at_most(QUICK_CONNECT_TIMEOUT)) {
            Ok(connection) => Some(Link { route, connection }),
            Err(error) => {
                self.failures.push(Failure::from_io(&route, &error));
                None
            }
        }
    }

    /// Connects by any route that has not failed yet.
    fn connect(&mut self, timeout: Duration) -> Option<Link> {
        let excluded = self.failures.iter().map(|failure| failure.route.clone()).collect();
        self.race(excluded, timeout).map_err(|failures| self.failures.extend(failures)).ok()
    }

    /// Connects by any route but the excluded ones, and makes the winner the current route.
    fn race(&mut self, excluded: Vec<Route>, timeout: Duration) -> Result<Link, Vec<Failure>> {
        let Remote { dialer, cache, uses_mdns } = self.remote;
        let deadline = self.deadline.at_most(timeout);
        if deadline.has_passed() {
            return Err(Vec::new());
        }
        let routes = self.known.routes(&dialer.url);
        let first = routes.first().cloned();
        let guesses = dialer.guesses.clone();
        let race = Race { dialer, routes, excluded, guesses, uses_mdns: *uses_mdns, deadline };
        let link = race.run()?;
        if first.as_ref() != Some(&link.route) || self.known.outage.is_now() {
            let current = match &link.route {
                Route::Socket(_) => None,
                Route::Tls(address) => Some(address.clone()),
            };
            cache.update(|known| {
                known.current = current;
                known.outage = Period::default();
            });
            self.known = cache.load();
        }
        Ok(link)
    }

    /// Sends the request, and waits for the response while the node stays the best choice.
    fn exchange(&mut self, link: &mut Link, bytes: &[u8]) -> std::io::Result<Step> {
        let arrived = |link: &mut Link| {
            link.connection.response(Deadline::after(Duration::ZERO)).ok().flatten()
        };
        if let Err(error) = link.connection.write(bytes, self.deadline) {
            // A node may refuse a request without reading all of it.
            return arrived(link).map(Step::Answered).ok_or(error);
        }
        let was_sent_before = std::mem::replace(&mut self.was_sent, true);
        let may_move = self.request.is_repeatable && self.remote.dialer.url.authority.is_some();
        let silence = self.silence();
        let mut health_connection = None;
        let response = loop {
            if let Some(response) = link.connection.response(self.deadline.at_most(silence))? {
                break response;
            }
            if self.deadline.has_passed() || (self.request.is_abandoned)() {
                return Err(ErrorKind::TimedOut.into());
            }
            if may_move && let Some(other) = self.replacement(&link.route, &mut health_connection) {
                match arrived(link) {
                    Some(response) => break response,
                    None => return Ok(Step::Moved(other)),
                }
            }
        };
        self.was_sent = was_sent_before;
        Ok(Step::Answered(response))
    }

    /// Returns a connection to another node, if the silent one on `route` should be left.
    fn replacement(&mut self, route: &Route, health: &mut Option<Connection>) -> Option<Link> {
        // A waiter follows the agent's hooks: only their node knows whether a turn is running.
        self.known = self.remote.cache.load();
        let current = self.known.routes(&self.remote.dialer.url).into_iter().next();
        if let Some(current) = current.filter(|current| current != route)
            && let Some(link) = self.dial(current, self.health_check_deadline())
        {
            return Some(link);
        }
        let dialer = &self.remote.dialer;
        let deadline = self.health_check_deadline();
        if health.as_mut().is_some_and(|open| dialer.get(open, PATH_HEALTH, deadline).is_ok()) {
            return None;
        }
        *health = self.dial(route.clone(), deadline).map(|link| link.connection);
        if health.is_some() {
            return None;
        }
        self.race(vec![route.clone()], HEALTH_CHECK_INTERVAL).ok()
    }

    /// Returns the time for which a node may be silent before it gets a health check.
    fn silence(&self) -> Duration {
        HEALTH_CHECK_INTERVAL.min(self.request.timeout / 8)
    }

    fn health_check_deadline(&self) -> Deadline {
        self.deadline.at_most(HEALTH_CHECK_INTERVAL.min(self.request.timeout / 4))
    }

    /// Connects by one route.
    fn dial(&self, route: Route, deadline: Deadline) -> Option<Link> {
        let dialer = &self.remote.dialer;
        let routes = vec![route];
        let race = Race {
            dialer,
            routes,
            excluded: Vec::new(),
            guesses: Vec::new(),
            uses_mdns: false,
            deadline,
        };
        (!deadline.has_passed()).then(|| race.run().ok()).flatten()
    }

    /// Asks a node that has just answered for the addresses of all nodes, if that is due.
    fn learn_nodes(&self, connection: &mut Connection, answered: &Response) {
        let Remote { dialer, cache, .. } = self.remote;
        if dialer.url.authority.is_none() || answered.status != 200 || self.known.fresh.is_now() {
            return;
        }
        let response = dialer.get(connection, PATH_NODES, self.deadline.at_most(LIST_TIMEOUT));
        let body = response.ok().and_then(|response| response.into_body().ok());
        let listed = body.and_then(|body| serde_json::from_slice::<AgentNodes>(&body).ok());
        cache.update(|known| match listed.filter(|listed| !listed.addresses.is_empty()) {
            Some(listed) => {
                // A node that relays sees the direct messages, so the client goes around it. If
                // that address fails, the next request returns here.
                if listed.preferred.is_some() {
                    known.current = listed.preferred;
                }
                known.learned = listed.addresses.into_iter().take(LEARNED_MAX).collect();
                known.fresh = Period::starting_now(LIST_INTERVALS.0);
            }
            None => known.fresh = Period::starting_now(LIST_INTERVALS.1),
        });
    }
}

fn refusal_code(response: &Response) -> Option<ErrorCode> {
    (response.status != 200)
        .then(|| ApiError::from_json(&response.body))
        .flatten()
        .map(|it| it.code)
}
