//! The handle of a node's notifications, and the job that runs a channel for each target.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use nexus_contract::notifications::AttemptView;
use nexus_domain::command::NotificationCommand;
use nexus_domain::{Actor, Command, Event, clock, notifications};
use nexus_node_coding::Agents;
use nexus_node_config::{Config, Desktop};
use nexus_node_core::Context;
use nexus_node_core::machines::Machines;
use nexus_node_format::time;
use nexus_node_repos::wait_for_event;
use nexus_raft::{ProposeError, Request};
use nexus_rt::CancellationToken;

use crate::attempt::Failure;
use crate::channel::Channel;
use crate::desktop::Connection;
use crate::seen::SeenItems;
use crate::settings::SettingsStore;
use crate::targets::{Target, TargetId};
use crate::visits::NewVisits;

/// The interval between attempts to connect to the desktop, which may start after the node.
const DESKTOP_RETRY_DELAY: Duration = Duration::from_secs(60);
/// The most that the cluster's clock lags after a restart, before it is set forward.
const CLOCK_LAG_MILLIS_MAX: u64 = 10_000;

/// Sends notifications, and manages their targets. Clones share the same state.
#[derive(Debug, Clone)]
pub struct Notifier {
    pub(crate) context: Context,
    pub(crate) agents: Arc<Agents>,
    pub(crate) local: Arc<Local>,
}

/// The state that belongs to this machine.
#[derive(Debug)]
pub(crate) struct Local {
    pub(crate) settings: SettingsStore,
    pub(crate) seen: SeenItems,
    visits: NewVisits,
    /// The desktop that the node's environment names.
    pub(crate) desktop: Option<Desktop>,
    /// The connection to it, while there is one.
    pub(crate) connection: Mutex<Option<Arc<Connection>>>,
    /// The last attempt of each command, and of the desktop.
    pub(crate) attempts: Mutex<BTreeMap<TargetId, AttemptView>>,
    /// The number of each person's browsers that show notifications.
    browsers: Mutex<BTreeMap<String, usize>>,
    /// The URL of the node's web UI.
    url: OnceLock<String>,
    /// The end of the backlog for channels that are about to start.
    backlog_end: AtomicU64,
}

/// A guard for a browser that shows notifications, so that the desktop does not repeat them.
#[derive(Debug)]
pub struct BrowserGuard {
    local: Arc<Local>,
    person: String,
}

impl Drop for BrowserGuard {
    fn drop(&mut self) {
        let mut browsers = nexus_rt::lock(&self.local.browsers);
        if let Some(count) = browsers.remove(&self.person).filter(|count| *count > 1) {
            browsers.insert(self.person.clone(), count - 1);
        }
    }
}

impl Notifier {
    /// Loads this machine's settings. Nothing is sent before [`Self::start`].
    pub fn new(context: &Context, agents: &Arc<Agents>, config: &Config) -> Self {
        let local = Local {
            settings: SettingsStore::open(&context.data),
            seen: SeenItems::default(),
            visits: NewVisits::default(),
            desktop: config.desktop.clone(),
            connection: Mutex::default(),
            attempts: Mutex::default(),
            browsers: Mutex::default(),
            url: OnceLock::new(),
            backlog_end: AtomicU64::new(0),
        };
        Self { context: context.clone(), agents: Arc::clone(agents), local: Arc::new(local) }
    }

    /// Starts the jobs. `url` is that of the node's web UI.
    pub fn start(&self, url: &str) {
        self.local.url.get_or_init(|| url.to_owned());
        self.close_backlog();
        let notifier = self.clone();
        let token = self.context.jobs.token();
        self.context.jobs.spawn("notifications", async move {
            let replicate = notifier.local.seen.replicate(&notifier.context.cluster);
            let visits = notifier.local.visits.replicate(&notifier.context.cluster);
            let work = futures::future::join3(replicate, visits, notifier.follow_targets());
            token.run_until_cancelled(Box::pin(work)).await;
        });
    }

    /// Makes the present items the backlog of the channels that start next. A channel's own start
    /// would be too late, because a new item may arrive before its job runs.
    pub(crate) fn close_backlog(&self) {
        let Context { cluster, clock, .. } = &self.context;
        let applied = cluster.read_local(|view| clock::clock(view)).map_or(0, |clock| clock.at);
        // The local state may be far behind, and its time with it.
        let recent = clock.wall_millis().saturating_sub(CLOCK_LAG_MILLIS_MAX);
        self.local.backlog_end.store(applied.max(recent), Ordering::Relaxed);
    }

    fn channel<'a>(&'a self, id: TargetId, person: &'a str) -> Channel<'a> {
        Channel::new(self, id, person, self.local.backlog_end.load(Ordering::Relaxed))
    }

    /// Records that a person sees Inbox items, so that no machine notifies them of those.
    pub fn mark_seen(&self, person: &str, keys: Vec<String>) {
        self.local.seen.mark(person, keys);
    }

    /// Records that a person looks at their Inbox, so that their next summary starts here.
    pub fn mark_visit(&self, person: &str) {
        self.local.visits.add(&self.context, person);
    }

    /// Returns whether a person has seen an Inbox item, on any machine.
    pub fn is_seen(&self, person: &str, key: &str) -> bool {
        let in_log = || self.context.cluster.read_local(|view| notifications::seen(view, person));
        self.local.seen.includes(person, key)
            || in_log().is_ok_and(|marks| marks.includes(key, None))
    }

    /// Suppresses a person's desktop notifications for as long as the guard lives.
    pub fn browser_notifies(&self, person: &str) -> BrowserGuard {
        *nexus_rt::lock(&self.local.browsers).entry(person.to_owned()).or_default() += 1;
        BrowserGuard { local: Arc::clone(&self.local), person: person.to_owned() }
    }

    /// Returns whether a browser shows a person's notifications.
    pub(crate) fn has_browser(&self, person: &str) -> bool {
        nexus_rt::lock(&self.local.browsers).contains_key(person)
    }

    /// Returns the URL of the node's web UI.
    pub(crate) fn local_url(&self) -> &str {
        self.local.url.get().map_or("", String::as_str)
    }

    /// Proposes a command as this node.
    pub(crate) async fn propose(&self, command: NotificationCommand) -> Result<(), ProposeError> {
        let command = Command::Notification(command);
        let request = Request { actor: Actor::Node, id: None, command };
        Box::pin(self.context.cluster.propose(request)).await.map(drop)
    }

    /// Records the result of an attempt: in the log for a webhook, and otherwise in memory. `keys`
    /// are those that the attempt has claimed.
    pub(crate) async fn record(
        &self,
        id: TargetId,
        keys: &[String],
        failure: Option<&Failure>,
        will_retry: bool,
    ) -> Result<(), ProposeError> {
        let error = failure.map(|failure| failure.reason.clone());
        if let TargetId::Webhook(target) = id {
            let record =
                NotificationCommand::Record { target, keys: keys.into(), error, will_retry };
            return self.propose(record).await;
        }
        let Context { cluster, clock, .. } = &self.context;
        let machines = cluster.read_local(|view| Machines::load(view)).unwrap_or_default();
        let at = time::text(clock.wall_millis());
        let machine = machines.name(cluster.node());
        nexus_rt::lock(&self.local.attempts).insert(id, AttemptView { at, machine, error });
        Ok(())
    }

    /// Keeps one channel running for each target.
    async fn follow_targets(&self) {
        let mut hints = self.context.cluster.background_hints();
        let mut settings = self.local.settings.changes();
        // The desktop belongs to the machine's owner.
        let may_change_targets = |it: &Event| matches!(it, Event::Team | Event::Members { .. });
        let mut running: BTreeMap<(TargetId, String), CancellationToken> = BTreeMap::new();
        loop {
            if let Ok(targets) = self.all_targets() {
                let key = |target: &Target| (target.id(), target.person().to_owned());
                let wanted: BTreeSet<_> = targets.iter().map(key).collect();
                for (_, stop) in running.extract_if(.., |key, _| !wanted.contains(key)) {
                    stop.cancel();
                }
                for key in wanted {
                    running.entry(key).or_insert_with_key(|(id, person)| self.spawn(*id, person));
                }
            }
            tokio::select! {
                () = wait_for_event(&mut hints, may_change_targets) => {}
                _ = settings.changed() => {}
            }
        }
    }

    /// Starts the channel of a target, and returns the token that stops it.
    fn spawn(&self, id: TargetId, person: &str) -> CancellationToken {
        let stop = self.context.jobs.token().child_token();
        let notifier = self.clone();
        let person = person.to_owned();
        let token = stop.clone();
        self.context.jobs.spawn("notification channel", async move {
            let work = async {
                match id {
                    TargetId::Desktop => notifier.serve_desktop(&person).await,
                    TargetId::Webhook(_) | TargetId::Command(_) => {
                        notifier.channel(id, &person).run().await;
                    }
                }
            };
            token.run_until_cancelled(Box::pin(work)).await;
        });
        stop
    }

    /// Runs the channel of the desktop for as long as one is connected.
    async fn serve_desktop(&self, person: &str) {
        let mut settings = self.local.settings.changes();
        loop {
            match self.connect_desktop().await {
                Ok(connection) => {
                    tokio::select! {
                        () = Box::pin(self.channel(TargetId::Desktop, person).run()) => {}
                        () = Box::pin(connection.follow_clicks(&self.context.jobs)) => {}
                    }
                    *nexus_rt::lock(&self.local.connection) = None;
                }
                Err(Failure { reason, .. }) => {
                    tracing::debug!("desktop notifications are unavailable: {reason}");
                }
            }
            if tokio::time::timeout(DESKTOP_RETRY_DELAY, settings.changed()).await.is_err() {
                self.close_backlog();
            }
        }
    }

    /// Returns the connection to the desktop, and opens it if there is none.
    pub(crate) async fn connect_desktop(&self) -> Result<Arc<Connection>, Failure> {
        let known = nexus_rt::lock(&self.local.connection).clone();
        if let Some(connection) = known {
            return Ok(connection);
        }
        let Some(desktop) = &self.local.desktop else {
            return Err(Failure::permanent("the node runs without a desktop"));
        };
        let opened = Arc::new(Connection::open(desktop).await?);
        Ok(Arc::clone(nexus_rt::lock(&self.local.connection).get_or_insert(opened)))
    }
}
