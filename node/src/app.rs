//! Assembles a node, and defines the order in which it starts and stops.
//!
//! Start: lock → HTTP port → log and state → discovery → HTTP served → ready line. Stop: tasks
//! checkpointed → new calls are refused → running calls end or time out → LAN announcement
//! withdrawn → leadership handed over, log closed → jobs end → folder unlocked. No other file
//! defines this order.
//!
//! # In detail
//!
//! **Start** (`App::build`, `App::spawn`): folder → lock → token → HTTP port bound → discovery
//! (silent) → entry (`app/entry.rs`) → log and state: format, self-test of the pre-vote, boot
//! number raised and synced, QUIC bound, Raft started, QUIC served (`raft/src/cluster.rs`
//! `Cluster::open`) → the node's name, or the new one that the user gave → the owner's key
//! (5 s) → HTTP served → `endpoint.json` → ready line.
//!
//! **Stop** (`Running::stop`): agents of tasks suspended, tasks checkpointed (5 s) → new calls get
//! `stopping` → running calls end (11 s) → runs ended → goodbye on the LAN (1 s) → leadership
//! handed over, stop announced, Raft ended, log synced, connections closed (10 s) → jobs cancelled
//! and awaited (5 s) → `endpoint.json` removed → lock released. A second signal ends the process at
//! once, with 130.

mod carried_messages;
mod carried_replicas;
mod entry;
mod expiry;
mod former_data;
#[cfg(feature = "testing")]
pub(crate) mod in_memory;
mod invite_files;
mod port;
mod running_mark;
#[cfg(feature = "testing")]
pub(crate) mod shifted_clock;
mod signals;
pub(crate) mod unfinished_join;
mod welcome;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use metrics_exporter_prometheus::PrometheusHandle;
use nexus_contract::http::EndpointFile;
use nexus_discovery::Discovery;
use nexus_node_admin::daily_backups::DailyBackups;
use nexus_node_admin::lan::{self, Lan};
use nexus_node_admin::peer_requests::PeerRequestHandler;
use nexus_node_admin::upgrade::BinaryServer;
use nexus_node_cli::out::Out;
use nexus_node_config::folder::Lock;
use nexus_node_config::{Config, FolderError, SettingsError, VERSION};
use nexus_node_core::{Context, keys, owner, posting};
use nexus_node_http::node::{self, Node};
use nexus_node_http::socket::HttpListener;
use nexus_node_http::third_party::bus::BusPort;
use nexus_node_http::{AgentServer, BodyLimits, BootstrapServer, Guard, Limiter, Shared, Spool};
use nexus_node_web::{WebUi, server};
use nexus_rt::{Clock, Jobs};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::{sleep, telemetry};
use entry::{Entered, EntryError};
use port::PortError;
pub(crate) use signals::{Signals, exit_immediately};

/// The timeout for checkpointing the running tasks during a stop.
const TASKS_TIMEOUT: Duration = Duration::from_secs(5);
/// The time for running calls to finish during a stop. A write ends within ten seconds.
const CALLS_TIMEOUT: Duration = Duration::from_secs(11);
/// The timeout for withdrawing the LAN announcement.
const GOODBYE_TIMEOUT: Duration = Duration::from_secs(1);
/// The timeout for handing over leadership and closing the log.
const CLUSTER_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout for the remaining jobs.
const JOBS_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout for closing the databases.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(3);
/// The interval of the metrics recorder's upkeep.
const UPKEEP_INTERVAL: Duration = Duration::from_secs(30);

/// An error in starting the node.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StartError {
    #[error(transparent)]
    Folder(#[from] FolderError),
    #[error(transparent)]
    Settings(#[from] SettingsError),
    #[error(transparent)]
    Port(#[from] PortError),
    #[error(transparent)]
    Entry(#[from] EntryError),
    #[error("cannot listen on {0} (setting \"bus\")")]
    Bus(std::net::SocketAddr, #[source] std::io::Error),
    #[error("cannot set up metrics")]
    Metrics(#[source] metrics_exporter_prometheus::BuildError),
    #[error("cannot read this machine's data")]
    Read(#[source] nexus_raft::ReadError),
}

impl StartError {
    /// Returns a hint on how to fix the error, if there is one.
    pub(crate) fn hint(&self) -> Option<String> {
        match self {
            Self::Folder(FolderError::Held { path, .. }) => Some(already_running_hint(path)),
            Self::Port(error) => Some(error.hint()),
            Self::Entry(error) => error.hint(),
            Self::Bus(..) => Some(
                "stop the registry of 0xAgent if it is running, or set a free port of this machine"
                    .to_owned(),
            ),
            Self::Folder(_) | Self::Settings(_) | Self::Metrics(_) | Self::Read(_) => None,
        }
    }

    /// Returns whether the error is in the command line.
    pub(crate) fn is_usage(&self) -> bool {
        matches!(self, Self::Entry(EntryError::NoDiscovery { .. }))
    }
}

/// Returns the hint for a data folder that a running node holds.
fn already_running_hint(path: &std::path::Path) -> String {
    // Without the folder, the commands would act on another node.
    let data = if nexus_node_config::Folder::find(None).is_ok_and(|usual| usual.path() == path) {
        String::new()
    } else {
        format!(" --data {}", nexus_vendors::install::quoted(&path.to_string_lossy()))
    };
    format!(
        "nexus is already running, and one node serves all your agents. If you have installed a \
         new version, run `nexus restart{data}`. Otherwise, check the node with `nexus \
         status{data}`, stop it with `nexus down{data}`, or use another folder with --data DIR. To \
         join another cluster, run `nexus join CODE{data}`"
    )
}

/// A node that has its token and its HTTP ports, but no log yet.
struct Prepared {
    listener: TcpListener,
    bus: Option<BusPort>,
    url: String,
    token: String,
    config: Config,
    jobs: Jobs,
    clock: Arc<dyn Clock>,
    started_at: u64,
}

impl Prepared {
    /// Locks the folder and binds the ports. The lock is returned apart, because a join may replace
    /// it.
    async fn new(config: Config) -> Result<(Self, Lock), StartError> {
        let clock: Arc<dyn Clock> = Arc::new(nexus_rt::SystemClock);
        #[cfg(feature = "testing")]
        let clock = shifted_clock::if_on(config.folder.path()).unwrap_or(clock);
        let jobs = Jobs::new();
        let started_at = clock.wall_millis();
        config.folder.create()?;
        let lock = config.folder.lock(started_at)?;
        let token = config.folder.token()?;
        let listener = port::bind(config.http).await?;
        let bus = bind_bus(&config).await?;
        let url = format!("http://{}", port::address(&listener, config.http)?);
        Ok((Self { listener, bus, url, token, config, jobs, clock, started_at }, lock))
    }

    /// Builds the handlers on top of the opened log.
    async fn assemble(
        self,
        Entered { cluster, lock }: Entered,
        discovery: Discovery,
        metrics: PrometheusHandle,
        stop: CancellationToken,
    ) -> Result<App, StartError> {
        let Self { listener, bus, url, token, config, jobs, clock, started_at } = self;
        tracing::debug!(timings = ?nexus_rt::Timings::get(), "timers of a failover");
        config.folder.make_contents_private();
        let data = config.folder.path();
        let name = node::initial_name(&cluster, data).await.map_err(StartError::Read)?;
        let lan = Arc::new(Lan::new(&config, cluster.clone(), discovery));
        let name = lan.rename(name).await;
        let context = Context::new(cluster, Arc::clone(&clock), jobs.clone(), &config);
        keys::prepare(&context).await;
        let is_new_member = context.cluster.boot() == 1;
        let node = Node::new(context, &config, (name, lan), metrics, stop);
        let binaries = BinaryServer::new(jobs.clone());
        let questions = PeerRequestHandler::new(binaries, &node.agents, &node.rollouts);
        node.cluster.set_ask_handler(Arc::new(questions));
        let shared = shared_state(node, &config, (token.clone(), &url), &jobs);
        let web = WebUi::open(Arc::clone(&shared), &token, config.http.port());
        Ok(App {
            listener,
            bus,
            url,
            shared,
            web,
            config,
            lock,
            jobs,
            clock,
            started_at,
            is_new_member,
        })
    }
}

/// A node that is assembled but not serving yet.
#[derive(Debug)]
pub(crate) struct App {
    listener: TcpListener,
    bus: Option<BusPort>,
    url: String,
    shared: Arc<Shared>,
    web: Arc<WebUi>,
    config: Config,
    lock: Lock,
    jobs: Jobs,
    clock: Arc<dyn Clock>,
    started_at: u64,
    /// True at the first start of this data folder.
    is_new_member: bool,
}

impl App {
    /// Locks the folder, binds the ports, opens the log, and joins a cluster if configured.
    ///
    /// Cancelling `stop` aborts a pending join. All other steps are short and run to completion,
    /// and the node then stops normally.
    pub(crate) async fn build(
        config: Config,
        out: &mut Out,
        stop: CancellationToken,
    ) -> Result<Self, StartError> {
        let (prepared, lock) = Prepared::new(config).await?;
        let metrics = telemetry::start_metrics().map_err(StartError::Metrics)?;
        let Prepared { config, clock, jobs, .. } = &prepared;
        let discovery = lan::start_discovery(config, clock, jobs);
        let parts = entry::Parts { config, discovery: &discovery, clock, jobs, stop: &stop };
        let entered = entry::enter(&parts, lock, out).await?;
        running_mark::set(config.folder.path(), &config.machine).map_err(EntryError::Mark)?;
        prepared.assemble(entered, discovery, metrics, stop).await
    }

    /// Starts the node's jobs, and serves.
    pub(crate) fn spawn(self) -> Result<Running, StartError> {
        self.spawn_jobs();
        self.serve()
    }

    fn spawn_jobs(&self) {
        let Self { shared, config, jobs, clock, .. } = self;
        let node = &shared.node;
        node.notifier.start(shared.guard.url());
        jobs.spawn("agent tokens", AgentServer::new(Arc::clone(shared), config).run());
        jobs.spawn("lan", Arc::clone(&node.lan).follow(jobs.token()));
        jobs.spawn("presence", Arc::clone(&node.presence).run(jobs.clone(), jobs.token()));
        jobs.spawn("delivery", Arc::clone(&node.delivery).run(jobs.token()));
        jobs.spawn("outbox", posting::send_queued(node.context.clone(), jobs.token()));
        jobs.spawn(
            "resealing",
            nexus_node_core::resealing::run(node.context.clone(), jobs.token()),
        );
        jobs.spawn("search cleanup", Arc::clone(&node.agents.search).clean_up(jobs.token()));
        jobs.spawn("queued actions", posting::send_actions(node.context.clone(), jobs.token()));
        jobs.spawn("rights", Arc::clone(&node.agents.grant_enforcer).run(jobs.token()));
        jobs.spawn("own machines", Arc::clone(&node.agents.own_machines).run(jobs.token()));
        jobs.spawn("upgrades", Arc::clone(&node.rollouts).follow(node.stopping.clone()));
        // The worker stops before the runs do, so it does not treat them as stopped by a person.
        jobs.spawn("board", Arc::clone(&node.agents.worker).run(node.stopping.clone()));
        let mentions = Arc::clone(&node.agents.mentions);
        jobs.spawn("mentions", mentions.run(node.stopping.clone()));
        let turns = Arc::clone(&node.agents.meeting_turns);
        jobs.spawn("meeting turns", turns.run(node.stopping.clone()));
        jobs.spawn("run pauses", Arc::clone(&node.agents.run_pauses).run(node.stopping.clone()));
        jobs.spawn("repos", Arc::clone(&node.agents.repos).run(node.stopping.clone()));
        let schedules = nexus_node_tools::work::schedules::run;
        jobs.spawn("schedules", schedules(node.context.clone(), node.stopping.clone()));
        jobs.spawn("seeds", lan::check_seeds(config.seeds.clone(), jobs.token()));
        jobs.spawn("name", Arc::clone(node).sync_name(jobs.token()));
        jobs.spawn("owner", owner::follow(node.context.clone(), jobs.token()));
        jobs.spawn("keys", keys::follow(node.context.clone(), jobs.token()));
        jobs.spawn("first read", Arc::clone(node).first_read(jobs.token()));
        let files = config.invite_files.clone();
        jobs.spawn("invite files", invite_files::write(Arc::clone(node), files, jobs.token()));
        let daily = DailyBackups {
            context: node.context.clone(),
            replicas: Arc::clone(&node.agents.repos.replicas),
            keep: config.backups,
        };
        jobs.spawn("wakes", follow_wakes(Arc::clone(node), Arc::clone(clock), jobs.token()));
        jobs.spawn("daily backups", daily.run(jobs.token()));
        jobs.spawn("metrics upkeep", upkeep(Arc::clone(node), jobs.token()));
    }

    /// Starts serving, and writes the address to the data folder.
    fn serve(self) -> Result<Running, StartError> {
        let Self { listener, bus, url, shared, web, config, mut lock, jobs, .. } = self;
        let node = Arc::clone(&shared.node);
        let mut served = vec![serve(&node, listener, server::Server::new(Arc::clone(&web)))];
        served.extend(bus.map(|bus| bus.serve(Arc::clone(&shared), &jobs)));
        web.resume();
        config.folder.write_endpoint(&EndpointFile {
            address: url.clone(),
            pid: std::process::id(),
            started_at: self.started_at,
        })?;
        lock.set_flag_settings(config.flag_settings.clone());
        lock.set_http_address(&url)?;
        Ok(Running { url, node, config, lock, jobs, served, is_new_member: self.is_new_member })
    }
}

/// Returns the configuration of a node's log.
fn raft_config(config: &Config, clock: &Arc<dyn Clock>, jobs: &Jobs) -> nexus_raft::Config {
    let bind = config.cluster_bind.bind();
    nexus_raft::Config {
        data: config.folder.path().to_owned(),
        name: config.name.clone(),
        host: config.host.clone(),
        bind,
        // Port 0 cannot be advertised. The port that is picked reaches the log later.
        advertise: match bind.port() {
            0 => Vec::new(),
            _ => lan::advertised(config.cluster_bind, bind, &config.advertise),
        },
        portable: config.portable,
        availability: config.availability,
        timing: config.timing,
        software: VERSION.to_owned(),
        clock: Arc::clone(clock),
        jobs: jobs.clone(),
    }
}

/// Binds the port of the bus, if the settings name one.
async fn bind_bus(config: &Config) -> Result<Option<BusPort>, StartError> {
    let Some(bus) = &config.bus else { return Ok(None) };
    BusPort::bind(bus).await.map(Some).map_err(|error| StartError::Bus(bus.address, error))
}

/// Builds the state that all handlers share, with the API's token and URL.
fn shared_state(
    node: Node,
    config: &Config,
    (token, url): (String, &str),
    jobs: &Jobs,
) -> Arc<Shared> {
    let data = config.folder.path();
    Arc::new(Shared {
        bootstrap_server: BootstrapServer::new(data, node.cluster.clone(), jobs.clone()),
        node: Arc::new(node),
        jobs: jobs.clone(),
        guard: Guard::new(token, url, &config.allowed_hosts, config.local_trust),
        limiter: Limiter::new(config.rate_limit, config.rate_burst),
        hook_limiter: Limiter::new(config.rate_limit, config.rate_burst),
        bodies: BodyLimits::new(jobs.clone()),
        spool: Spool::new(data),
        set: config.tools,
    })
}

/// Starts to answer requests; the receiver turns true when the last one is answered.
fn serve(node: &Node, listener: TcpListener, server: server::Server) -> watch::Receiver<bool> {
    let (ended, served) = watch::channel(false);
    let stopping = node.stopping.clone();
    let listener = HttpListener::for_api(listener);
    let service = server.for_listener();
    node.context.jobs.spawn_core("http", async move {
        let stop = async move { stopping.cancelled().await };
        if let Err(error) = axum::serve(listener, service).with_graceful_shutdown(stop).await {
            tracing::error!(%error, "the HTTP server failed");
        }
        ended.send_replace(true);
    });
    served
}

/// Reconnects this node after each sleep of its machine.
async fn follow_wakes(node: Arc<Node>, clock: Arc<dyn Clock>, token: CancellationToken) {
    let woke = |slept: Duration| {
        tracing::info!(seconds = slept.as_secs(), "this machine has slept: reconnecting");
        node.cluster.reconnect();
        node.lan.wake_up();
        if !node.cluster.is_asleep() {
            node.agents.worker.wake_up();
        }
    };
    sleep::detect_wakes(clock, woke, token).await;
}

async fn upkeep(node: Arc<Node>, token: CancellationToken) {
    let work = async {
        loop {
            tokio::time::sleep(UPKEEP_INTERVAL).await;
            node.metrics.run_upkeep();
        }
    };
    token.run_until_cancelled(work).await;
}

/// The reason why a node stopped.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum StopReason {
    /// A signal or `nexus down`.
    Requested,
    /// A restart, by `nexus restart` or `nexus upgrade`.
    Restart,
    /// A fatal error, with its message.
    Fatal(String),
}

/// A node that serves.
#[derive(Debug)]
pub(crate) struct Running {
    url: String,
    node: Arc<Node>,
    config: Config,
    lock: Lock,
    jobs: Jobs,
    served: Vec<watch::Receiver<bool>>,
    /// True at the first start of this data folder.
    is_new_member: bool,
}

impl Running {
    /// Returns the one line that scripts wait for.
    pub(crate) fn ready_line(&self) -> String {
        let name = self.node.name();
        let cluster = self.node.cluster.cluster_id();
        format!("nexus ready http={} node={name} cluster={cluster}", self.url)
    }

    /// Acts on `--mine`, and prints what was granted and who owns a machine that has just joined.
    pub(crate) async fn finish_join(&self, out: &mut Out) {
        let Some(code) = &self.config.join else { return };
        if self.config.mine {
            match self.node.agents.own_machines.join(code.id()).await {
                Ok(report) => out.note(&report),
                Err(error) => out.warning(&error.to_string()),
            }
        }
        if self.is_new_member {
            Box::pin(welcome::print(&self.node, &self.config.name, out)).await;
        }
        // `--detach` shows the log up to the ready line.
        nexus_rt::console::stderr().finish();
    }

    /// Serves until a stop is requested, then stops gracefully. Meanwhile, follows the system's
    /// signals and sleep notifications.
    pub(crate) async fn wait(self, signals: &mut Signals) -> StopReason {
        self.jobs.spawn("sleep", sleep::follow(Arc::clone(&self.node), self.jobs.token()));
        let mut fatal = self.node.cluster.fatal();
        let ended = tokio::select! {
            () = self.node.stop.cancelled() => {
                let again = self.node.restart_requested.load(Ordering::Acquire);
                if again { StopReason::Restart } else { StopReason::Requested }
            }
            () = signals.next() => StopReason::Requested,
            message = expiry::removal(&self.node.cluster) => StopReason::Fatal(message),
            message = async {
                match fatal.wait_for(Option::is_some).await {
                    Ok(message) => message.clone().unwrap_or_default(),
                    Err(_closed) => "log closed unexpectedly".to_owned(),
                }
            } => StopReason::Fatal(message),
        };
        if let StopReason::Fatal(message) = &ended {
            tracing::error!("the node must stop: {message}");
        }
        tokio::select! {
            () = self.stop() => {}
            () = signals.next() => exit_immediately(),
        }
        ended
    }

    /// Stops in the order that the module documentation gives.
    async fn stop(self) {
        let Self { url: _, node, config, mut lock, jobs, mut served, is_new_member: _ } = self;
        tracing::info!(
            "stopping after the running calls finish; a second signal stops immediately"
        );
        if let Err(error) = lock.clear_http_address() {
            tracing::warn!("{}", nexus_rt::error_chain(&error));
        }
        node.agents.worker.hand_over(TASKS_TIMEOUT).await;
        node.stopping.cancel();
        let calls = async {
            for port in &mut served {
                port.wait_for(|ended| *ended).await.ok();
            }
        };
        if tokio::time::timeout(CALLS_TIMEOUT, calls).await.is_err() {
            tracing::warn!("some calls did not end in time and are cut off");
        }
        node.agents.shutdown().await;
        node.lan.withdraw_announcement(GOODBYE_TIMEOUT).await;
        if tokio::time::timeout(CLUSTER_TIMEOUT, node.cluster.shutdown()).await.is_err() {
            tracing::warn!("the log was not closed in time; the next start repairs it");
        }
        let left = jobs.shutdown(JOBS_TIMEOUT).await;
        if !left.is_empty() {
            tracing::warn!(jobs = left.join(", "), "jobs did not end in time");
        }
        config.folder.remove_endpoint();
        if let Err(error) = running_mark::clear(config.folder.path()) {
            tracing::warn!("cannot record the stop in the data folder: {error}");
        }
        // The next lock holder opens the databases, so they are closed first. That may block.
        let closing = jobs.blocking("close databases", move || drop(node));
        let closed = async {
            closing.await.is_ok()
                && nexus_raft::wait_until_closed(config.folder.path(), CLOSE_TIMEOUT).await
        };
        if tokio::time::timeout(CLOSE_TIMEOUT, closed).await.unwrap_or(false) {
            drop(lock);
            tracing::info!("stopped");
        } else {
            // Only the end of the process closes them now, and that frees the folder too.
            let _locked: &'static mut Lock = Box::leak(Box::new(lock));
            tracing::warn!("the databases are still open: the folder stays locked until the end");
        }
    }
}
