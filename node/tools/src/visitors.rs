//! The people who have the web UI open. Agents see them as present.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use nexus_domain::command::Status;
use nexus_node_core::caller::{CallerState, person_caller};
use nexus_node_core::{Call, Context};

/// The time for which a person stays present after closing a page. The next one may be loading.
pub(crate) const LINGER_TIMEOUT: Duration = Duration::from_secs(10);

/// A guard for a page that a person has open.
#[derive(Debug)]
pub struct OpenPage {
    visitors: Visitors,
    person: String,
}

impl Drop for OpenPage {
    fn drop(&mut self) {
        let visitors = self.visitors.clone();
        let person = self.person.clone();
        let token = self.visitors.context.jobs.token();
        self.visitors.context.jobs.spawn("closed page", async move {
            token.run_until_cancelled(tokio::time::sleep(LINGER_TIMEOUT)).await;
            visitors.close_page(&person);
        });
    }
}

/// Tracks who has the web UI open.
#[derive(Debug, Clone)]
pub struct Visitors {
    context: Context,
    /// The number of open pages of each person.
    open: Arc<Mutex<BTreeMap<String, usize>>>,
}

impl Visitors {
    /// Creates the tracker.
    pub fn new(context: Context) -> Self {
        Self { context, open: Arc::default() }
    }

    /// Records that a person has a page open, and registers them.
    pub fn open_page(&self, person: &str) -> OpenPage {
        let count = {
            let mut open = nexus_rt::lock(&self.open);
            let count = open.entry(person.to_owned()).or_default();
            *count = count.saturating_add(1);
            *count
        };
        if count == 1 {
            let visitors = self.clone();
            let person = person.to_owned();
            let token = self.context.jobs.token();
            self.context.jobs.spawn("opened page", async move {
                token.run_until_cancelled(visitors.mark_online(&person)).await;
            });
        }
        OpenPage { visitors: self.clone(), person: person.to_owned() }
    }

    /// Registers a person in the background, so that they can receive messages.
    pub fn register_in_background(&self, person: &str) {
        let visitors = self.clone();
        let person = person.to_owned();
        let token = self.context.jobs.token();
        self.context.jobs.spawn("new person", async move {
            token.run_until_cancelled(visitors.register(&person)).await;
        });
    }

    async fn mark_online(&self, person: &str) {
        if self.register(person).await {
            self.context.presence.record_status(person, Status::Listening);
            self.context.presence.record_wait(person, true);
        }
    }

    /// Registers a person if needed. Returns whether they are registered now.
    async fn register(&self, person: &str) -> bool {
        let caller = person_caller(person);
        let call = Call::new("open", CallerState::Known(caller.clone()));
        if let Err(error) = self.context.ensure_registered(&call, &caller).await {
            // Without a quorum, they are registered with their first action.
            tracing::debug!("a person is not registered: {error}");
            return false;
        }
        self.context.presence.record_call(person, 0, false);
        true
    }

    fn close_page(&self, person: &str) {
        let mut open = nexus_rt::lock(&self.open);
        let left = open.get(person).map_or(0, |count| count.saturating_sub(1));
        if left > 0 {
            open.insert(person.to_owned(), left);
            return;
        }
        open.remove(person);
        drop(open);
        self.context.presence.record_wait(person, false);
        self.context.presence.record_status(person, Status::Idle);
    }
}
