//! Waits for a conversation's notifications: at the end of a turn, after it, or for as long as the
//! client runs. Each request is a long poll, which the node holds until it has a notification.

use std::io::{Read, Write};
use std::time::Duration;

use nexus_contract::ApiError;
use nexus_contract::hook::{HookInput, Process, WAIT_SECONDS, WaitAnswer, WaitCall, WaitKind};
use nexus_contract::http::PATH_WAIT;
use nexus_rt::{Backoff, Clock as _, SystemClock};
use nexus_vendors::hooks::Wake;

use super::http::has_exited;
use super::{Hook, event, output};
use crate::process;

/// Time for which a listening conversation holds the end of its turn: less than the hook's timeout
/// of ten minutes.
const LISTEN_TIMEOUT_MILLIS: u64 = 590 * 1_000;
/// Time to wait for an idle conversation's notification if its client's exit cannot be observed.
const UNWATCHED_TIMEOUT_MILLIS: u64 = 60 * 60 * 1_000;
/// Extra time beyond the node's own limit for a request.
const TIMEOUT_MARGIN: Duration = Duration::from_secs(10);
/// Shortest and longest delay while the node is down.
const RECONNECT_DELAYS: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(5));
/// Shortest and longest delay while the agent cannot be woken.
const WAKE_RETRY_DELAYS: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(300));

/// The rate limit of a monitor: an interval and a burst. Claude Code shows one line per two seconds
/// with a burst of ten, and holds back faster lines until another one arrives.
const LINE_INTERVAL_MILLIS: u64 = 2_500;
const BURST_LINES: u64 = 8;

/// The rate limiter of a monitor.
#[derive(Debug, Default)]
struct RateLimiter {
    /// The time at which the full burst is available again.
    refilled_at: u64,
}

impl RateLimiter {
    /// Records a line printed at `now`, and returns the delay before the next one, in milliseconds.
    fn after_line(&mut self, now: u64) -> u64 {
        self.refilled_at = self.refilled_at.max(now).saturating_add(LINE_INTERVAL_MILLIS);
        let free = now.saturating_add(LINE_INTERVAL_MILLIS.saturating_mul(BURST_LINES));
        self.refilled_at.saturating_sub(free)
    }
}

/// The result of a run of `nexus hook`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// Nothing is left to do: exit code 0.
    Done,
    /// The agent is to open a turn with this text: it goes to standard error, with exit code 2.
    Wake(String),
}

/// A wait that spans many long polls.
struct Wait<'a> {
    hook: &'a Hook,
    call: WaitCall,
    /// The client's process; the wait ends with it.
    client: Option<Process>,
    /// The deadline, in milliseconds since boot.
    deadline: u64,
    pause: Backoff,
}

impl<'a> Wait<'a> {
    fn new(
        hook: &'a Hook,
        kind: WaitKind,
        session: &str,
        process: Option<&str>,
        millis: u64,
    ) -> Self {
        let call = WaitCall {
            client: hook.hooks.info().agent,
            session_id: session.to_owned(),
            kind,
            waiter: data_encoding::HEXLOWER.encode(&nexus_rt::unique_bytes::<8>()),
            process: process.map(str::to_owned),
            shown: None,
            failed: None,
        };
        let client = process.and_then(|process| process.parse().ok());
        let deadline = SystemClock.boot_millis().saturating_add(millis);
        Self {
            hook,
            call,
            client,
            deadline,
            pause: Backoff::new(RECONNECT_DELAYS.0, RECONNECT_DELAYS.1),
        }
    }

    /// Waits for the next notification; `None` if there will be no more.
    fn next(&mut self) -> Option<(String, u64)> {
        while SystemClock.boot_millis() < self.deadline && !has_exited(self.client.as_ref()) {
            let answer = match self.poll() {
                Ok(answer) => answer,
                Err(error) if self.hook.is_token_invalid(&error) => return None,
                Err(_) if has_exited(self.client.as_ref()) => return None,
                // The node is down or has restarted.
                Err(_) => {
                    sleep(self.pause.next());
                    continue;
                }
            };
            self.pause.reset();
            self.call.shown = None;
            self.call.failed = None;
            if let (Some(text), Some(number)) = (answer.text, answer.number) {
                return Some((text, number));
            }
            if answer.ended.is_some() {
                return None;
            }
        }
        None
    }

    fn poll(&self) -> Result<WaitAnswer, ApiError> {
        let timeout = Duration::from_secs(WAIT_SECONDS).saturating_add(TIMEOUT_MARGIN);
        self.hook.post(PATH_WAIT, &self.call, timeout, self.client.as_ref())
    }

    /// Tells the node that the last notification reached the model.
    fn finish(mut self, shown: u64) {
        self.call.shown = Some(shown);
        self.poll().ok();
    }
}

impl Hook {
    /// Blocks the end of a turn until there is a notification, and continues the turn with it.
    pub(super) fn listen(&self, event: &HookInput, output: &mut impl Write) -> Outcome {
        let session = &event.session_id;
        let process = event.process.as_deref();
        let mut wait = Wait::new(self, WaitKind::Listen, session, process, LISTEN_TIMEOUT_MILLIS);
        if let Some((text, number)) = wait.next()
            && writeln!(output, "{}", output::block(&text)).and_then(|()| output.flush()).is_ok()
        {
            wait.finish(number);
        }
        Outcome::Done
    }

    /// Waits after the end of a turn, and starts the next turn with the notification.
    pub(super) fn wait_idle(&self, input: impl Read) -> Outcome {
        let Some(event) = event::read(input, self.hooks, &self.environment) else {
            return Outcome::Done;
        };
        // An unattended agent exits only after its hooks have.
        if event.unattended == Some(true) {
            return Outcome::Done;
        }
        let session = &event.session_id;
        let process = event.process.as_deref();
        let mut wait = Wait::new(self, WaitKind::Idle, session, process, idle_millis(process));
        let mut retry = Backoff::new(WAKE_RETRY_DELAYS.0, WAKE_RETRY_DELAYS.1);
        while let Some((text, number)) = wait.next() {
            let outcome =
                match self.hooks.wake(&self.environment, wait.client.as_ref(), session, &text) {
                    Wake::ByExitCode => Some(Outcome::Wake(text)),
                    Wake::Delivered => Some(Outcome::Done),
                    Wake::Failed => None,
                };
            if let Some(outcome) = outcome {
                wait.finish(number);
                return outcome;
            }
            wait.call.failed = Some(number);
            wait.poll().ok();
            wait.call.failed = None;
            sleep(retry.next());
        }
        Outcome::Done
    }

    /// Prints notifications for as long as the client runs, one per line.
    pub(super) fn monitor(&self, output: &mut impl Write) -> Outcome {
        let host = self.hooks.host(&self.environment);
        let Some(session) = &host.session else { return Outcome::Done };
        let process = host.process.and_then(process::find);
        let process = process.map(|process| process.to_string());
        let kind = WaitKind::Monitor;
        let mut wait = Wait::new(self, kind, session, process.as_deref(), u64::MAX);
        let mut limiter = RateLimiter::default();
        while let Some((text, number)) = wait.next() {
            let line = text.replace('\n', " ");
            if writeln!(output, "{line}").and_then(|()| output.flush()).is_err() {
                break;
            }
            wait.call.shown = Some(number);
            // Notifications that arrive during the delay are combined into the next line.
            sleep(Duration::from_millis(limiter.after_line(SystemClock.boot_millis())));
        }
        Outcome::Done
    }
}

/// Returns the time for which an idle conversation can be woken. It needs no limit if the waiter
/// can watch its client's process, because it ends with that process or with its session.
fn idle_millis(client: Option<&str>) -> u64 {
    let client: Option<Process> = client.and_then(|client| client.parse().ok());
    let is_watched = client.is_some_and(|client| process::is_running(&client).is_some());
    if is_watched { u64::MAX } else { UNWATCHED_TIMEOUT_MILLIS }
}

/// Spawns a process that waits in place of this one, for agents that block on hooks.
pub(super) fn spawn_waiter(event: &HookInput) -> Outcome {
    if let Ok(input) = serde_json::to_vec(event) {
        // If the spawn fails, the conversation sees its notifications at the next prompt.
        nexus_rt::platform::respawn_detached("--wait", &input).ok();
    }
    Outcome::Done
}

#[expect(
    clippy::disallowed_methods,
    reason = "this program has no runtime, and nothing else to do"
)]
pub(super) fn sleep(time: Duration) {
    std::thread::sleep(time);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::endpoint::EndpointSource;

    #[test]
    fn monitor_stays_within_the_client_rate_limit() {
        // Ten lines at once, and one more every two seconds.
        let mut limiter = RateLimiter::default();
        let mut now = 1_000_u64;
        let mut room = 10_000_u64;
        for _ in 0..100 {
            assert!(room >= 1_000, "at {now}");
            room -= 1_000;
            let pause = limiter.after_line(now) + 1;
            now += pause;
            room = (room + pause / 2).min(10_000);
        }
        // After an idle period, the full burst is available again.
        now += 60_000;
        assert_eq!((0..BURST_LINES).map(|_| limiter.after_line(now)).sum::<u64>(), 0);
        assert!(limiter.after_line(now) > 0);
    }

    #[test]
    fn idle_wait_has_a_limit_only_if_the_client_cannot_be_watched() {
        let own = process::find(std::process::id()).unwrap();
        assert_eq!(idle_millis(Some(&own.to_string())), u64::MAX);
        let elsewhere = Process { namespace: "pid:[1]".to_owned(), ..own }.to_string();
        for client in [None, Some("no process"), Some(elsewhere.as_str())] {
            assert_eq!(idle_millis(client), UNWATCHED_TIMEOUT_MILLIS, "{client:?}");
        }
    }

    /// Less than the ten minutes that the installed hook may take.
    #[test]
    fn waits_end_before_the_hook_timeout() {
        assert_eq!(LISTEN_TIMEOUT_MILLIS, 590_000);
        let folder = tempfile::tempdir().unwrap();
        let node = EndpointSource::folder(folder.path());
        let hooks = nexus_vendors::all_hooks().next().unwrap();
        let environment = Default::default();
        let hook = Hook { hooks, node, environment };
        for kind in [WaitKind::Listen, WaitKind::Idle] {
            assert_eq!(Wait::new(&hook, kind, "s", None, 0).next(), None, "its time is over");
        }
    }
}
