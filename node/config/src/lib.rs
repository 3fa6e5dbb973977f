//! A node's configuration: flags, settings, environment and the data folder.

mod desktop;
pub mod folder;
pub mod owner;
pub mod predecessor;
pub mod rejoins;
mod settings;
pub mod value;

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

pub use desktop::Desktop;
pub use folder::Folder;
pub use folder::FolderError;
pub use folder::Holder;
pub(crate) use nexus_adapter::environment::is_discover;
pub use nexus_adapter::environment::token_given;
use nexus_adapter::environment::variable as environment;
use nexus_agents::runs::Limits;
use nexus_contract::catalog::ToolSet;
use nexus_contract::limits;
use nexus_contract::rights::Terms;
use nexus_discovery::Seed;
use nexus_domain::cluster::Availability;
use nexus_domain::command::Timing;
use nexus_rt::platform;
use nexus_vendors::{Homes, VendorRef};
use serde_json::{Map, Value};
pub use settings::Settings;
pub use settings::SettingsError;

/// The default HTTP address.
pub(crate) const HTTP_DEFAULT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 5688);
/// The default UDP port of the cluster.
pub const CLUSTER_PORT: u16 = nexus_discovery::seeds::DEFAULT_PORT;
/// The default number of calls per second for each caller, as in n2n-nexus.
const RATE_DEFAULT: u32 = 20;
/// The default burst of calls for each caller, as in n2n-nexus.
const BURST_DEFAULT: u32 = 60;
/// The default minutes of silence before a meeting's approvers are reminded, as in n2n-nexus.
const REMINDER_DEFAULT: u32 = 10;

/// The default number of daily backups to keep.
const BACKUPS_DEFAULT: u32 = 7;
/// The default port for agent tokens, after that for phones.
const AGENT_PORT_DEFAULT: u16 = 5691;

/// The command-line flags of `nexus up`.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct Flags {
    /// Set or change this machine's name. If the name is taken, nexus appends a number [default:
    /// the host name]
    #[arg(long, value_name = "NAME", value_parser = value::node_name)]
    pub name: Option<String>,
    /// Address of the API and the web UI, where port 0 picks a free port [default: 127.0.0.1:5688]
    #[arg(long, value_name = "ADDR:PORT", value_parser = value::http)]
    pub http: Option<SocketAddr>,
    /// UDP address for other machines. The port opens at once, but joining still needs an invite
    /// [default: loopback until an invite or a join, then port 5689 on all interfaces]
    #[arg(long, value_name = "ADDR:PORT", value_parser = value::cluster)]
    pub cluster: Option<SocketAddr>,
    /// Join a cluster with an invite code from `nexus invite`
    #[arg(long, value_name = "CODE", env = "NEXUS_JOIN", hide_env_values = true)]
    pub join: Option<String>,
    /// Write an invite code for a voter to this file, unless the file exists (repeatable)
    #[arg(long = "invite-file", value_name = "FILE")]
    pub invite_files: Vec<PathBuf>,
    /// Address of a machine in the cluster, for networks without multicast (repeatable)
    #[arg(long = "seed", value_name = "HOST:PORT", env = "NEXUS_SEEDS", value_delimiter = ',')]
    pub seeds: Vec<Seed>,
    /// Do not announce this machine or search for others with multicast DNS
    #[arg(long)]
    pub no_mdns: bool,
    /// Create a new cluster even if the settings name a different cluster
    #[arg(long, conflicts_with = "join")]
    pub new: bool,
    /// With --join: leave the current cluster first, also while its node runs. The old data is kept
    /// next to the data folder
    #[arg(long, requires = "join")]
    pub discard: bool,
    /// Use a data folder that was copied from a running node. That node must never run again
    #[arg(long, conflicts_with_all = ["new", "discard"])]
    pub moved: bool,
    /// Let your other machines control this machine's agents, and so run any command as you (needs
    /// a code from `nexus invite --mine`)
    #[arg(long, requires = "join")]
    pub mine: bool,
}

impl Flags {
    /// Adds the addresses of a running node's flags, from its [`Holder::flag_settings`].
    pub fn inherit(&mut self, settings: &Map<String, Value>) {
        let address = |key: &str| settings.get(key)?.as_str()?.parse().ok();
        self.http = self.http.or_else(|| address("http"));
        self.cluster = self.cluster.or_else(|| address("cluster"));
        self.no_mdns |= settings.get("mdns") == Some(&Value::Bool(false));
    }

    /// Returns the changes to `settings` with which a start without flags has the same effect.
    fn to_settings(&self, settings: &Settings) -> Map<String, Value> {
        let known = settings.seeds.iter().map(|given| &given.seed);
        let added = self.seeds.iter().filter(|seed| !known.clone().any(|it| it == *seed));
        let seeds: Vec<String> = added.chain(known.clone()).map(ToString::to_string).collect();
        // The cluster keeps the name, unless the settings ask for another one.
        let name = if settings.name.is_some() { self.name.as_deref() } else { None };
        let changes = [
            ("http", self.http.map(|address| Value::from(address.to_string()))),
            ("cluster", self.cluster.map(|address| Value::from(address.to_string()))),
            ("name", name.map(Value::from)),
            ("mdns", self.no_mdns.then_some(Value::Bool(false))),
            ("seeds", (!self.seeds.is_empty()).then(|| Value::from(seeds))),
        ];
        changes.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))).collect()
    }
}

/// The address that the cluster's port is bound to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClusterBind {
    /// Loopback: no machine has been invited yet.
    Loopback,
    /// All interfaces: an invite or a join has opened the LAN.
    Lan,
    /// An address that the user gave, which may be loopback.
    Explicit(SocketAddr),
}

impl ClusterBind {
    /// Returns the address to bind.
    pub fn bind(self) -> SocketAddr {
        match self {
            // This port is not advertised, so any will do. The default port stays free for the LAN
            // socket, which is opened before the loopback socket is closed.
            Self::Loopback => SocketAddr::new(Ipv4Addr::LOCALHOST.into(), 0),
            Self::Lan => SocketAddr::new(Ipv6Addr::UNSPECIFIED.into(), CLUSTER_PORT),
            Self::Explicit(address) => address,
        }
    }

    /// Returns whether this node is reachable from the LAN.
    pub fn is_open(self) -> bool {
        match self {
            Self::Loopback => false,
            Self::Lan => true,
            Self::Explicit(address) => !address.ip().is_loopback(),
        }
    }
}

/// An address from the settings to advertise to other machines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Advertised {
    /// The address.
    pub ip: IpAddr,
    /// The port, if it is not the bound one.
    pub port: Option<u16>,
}

/// A seed address, with the flag or setting that it came from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GivenSeed {
    /// The address or name.
    pub seed: Seed,
    /// The flag, or the field of the settings.
    pub field: String,
}

/// The authentication policy for loopback calls.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum LocalTrust {
    /// Every call needs the token.
    #[default]
    Token,
    /// Tool calls from this machine need no token, for clients of n2n-nexus.
    Open,
}

/// The settings of the listener for 0xAgent's registry.
#[derive(Clone, PartialEq, Eq)]
pub struct Bus {
    /// The address to listen on.
    pub address: SocketAddr,
    /// The token that every request must carry. Optional only on loopback.
    pub token: Option<String>,
}

impl std::fmt::Debug for Bus {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // The token must never appear in a log.
        out.debug_struct("Bus").field("address", &self.address).finish_non_exhaustive()
    }
}

/// The settings for the coding agents of this machine.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AgentRules {
    /// Permissions in addition to those in the log, by lower-case grantee name.
    pub rights: Vec<(String, Terms)>,
    /// Requires a person's confirmation before a local agent starts or stops a run.
    pub confirms_runs: bool,
    /// The maximum duration of a run.
    pub(crate) run_limit: Option<Duration>,
    /// The longest time that a run may produce no output.
    pub(crate) silence_limit: Option<Duration>,
}

impl AgentRules {
    /// Returns the limits of runs.
    pub fn limits(&self) -> Limits {
        let defaults = Limits::default();
        let total = self.run_limit.unwrap_or(defaults.total);
        Limits { total, idle: self.silence_limit.unwrap_or(defaults.idle), ..defaults }
    }
}

/// The places where a node looks for coding agents.
#[derive(Debug, Clone)]
pub struct AgentPaths {
    /// The agents' own folders, with their settings and sessions.
    pub homes: Homes,
    /// The user's home folder, which has the usual install folders.
    pub home: PathBuf,
    /// The search path for the agents' binaries.
    pub search_path: std::ffi::OsString,
}

impl AgentPaths {
    fn from_environment(other_homes: &[String]) -> Self {
        // Without a home folder, the default folders are not found.
        let home = home().unwrap_or_default();
        let homes = Homes::find(&home, |name| std::env::var_os(name));
        let homes = homes.with_others(other_homes.iter().map(String::as_str));
        Self { homes, home, search_path: search_path() }
    }
}

/// The complete configuration of a node.
#[derive(Debug, Clone)]
pub struct Config {
    /// The data folder.
    pub folder: Folder,
    /// The node name to request.
    pub name: String,
    /// Set if the user gave the name. An existing member is then renamed.
    pub name_given: bool,
    /// The unique id of this machine.
    pub host: String,
    /// The HTTP listen address.
    pub http: SocketAddr,
    /// The address of the cluster's port.
    pub cluster_bind: ClusterBind,
    /// Addresses to advertise instead of the detected ones.
    pub advertise: Vec<Advertised>,
    /// Additional host names to accept in HTTP requests.
    pub allowed_hosts: Vec<String>,
    /// The authentication policy for loopback calls.
    pub local_trust: LocalTrust,
    /// The cluster that this folder is expected to belong to.
    pub expected: Option<String>,
    /// Enables multicast DNS.
    pub mdns: bool,
    /// Set if `--no-mdns` was given.
    pub no_mdns: bool,
    /// The port of the TLS listener for agent tokens; 0 for any.
    pub agent_port: u16,
    /// The timing profile, if one is set.
    pub timing: Option<Timing>,
    /// Calls per second for each caller; 0 means no limit.
    pub rate_limit: u32,
    /// The burst of calls for each caller.
    pub rate_burst: u32,
    /// Minutes of silence in a meeting before approvers are reminded of a draft that was posted on
    /// this node; 0 disables reminders.
    pub stance_reminder_minutes: u32,
    /// The maximum number of turns that nexus may start between two user prompts; 0 means no limit.
    pub max_auto_turns: Option<u32>,
    /// The number of daily backups to keep; 0 disables them.
    pub backups: u32,
    /// Set for a portable machine, which may sleep at any time.
    pub portable: bool,
    /// The rule by which one of three machines may decide alone.
    pub availability: Availability,
    /// Queues messages on this machine while there is no quorum.
    pub outbox: bool,
    /// The tools of `/mcp`.
    pub tools: ToolSet,
    /// The registry of 0xAgent, if it is served.
    pub bus: Option<Bus>,
    /// The settings for coding agents.
    pub agents: AgentRules,
    /// The places where coding agents are looked for.
    pub agent_paths: AgentPaths,
    /// The desktop for notifications, if there is one.
    pub desktop: Option<Desktop>,
    /// Addresses at which to look for members.
    pub seeds: Vec<GivenSeed>,
    /// The invite code to join with.
    pub join: Option<nexus_transport::identity::InviteCode>,
    /// The files that get an invite code for a voter, unless they exist.
    pub invite_files: Vec<PathBuf>,
    /// Creates a new cluster even if the settings expect another one.
    pub new: bool,
    /// Leaves the current cluster to join that of the invite code.
    pub discard: bool,
    /// Set if a person waits for the join. It then leaves a cluster of one machine without
    /// `discard`, and fails if no member answers.
    pub is_attended: bool,
    /// Accepts a data folder that was last running on another machine.
    pub moved: bool,
    /// The machine id and the setting `hostId`. Unlike `host`, a restart never changes it.
    pub machine: String,
    /// Consents to mutual grants with the machines of the invite's creator.
    pub mine: bool,
    /// The settings that have the effect of the flags, for a handover to the service.
    pub flag_settings: Map<String, Value>,
    /// Warnings to show before the node starts.
    pub warnings: Vec<String>,
}

/// An error in a node's configuration.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The settings are invalid, or cannot be saved.
    #[error(transparent)]
    Settings(#[from] SettingsError),
    /// The invite code is malformed.
    #[error("the invite code cannot be used")]
    Code(#[source] nexus_transport::identity::InviteError),
}

impl ConfigError {
    /// Returns whether the error is in the command line rather than in a file.
    pub fn is_usage(&self) -> bool {
        match self {
            Self::Code(_) => true,
            Self::Settings(_) => false,
        }
    }
}

impl Config {
    /// Reads and validates the flags and settings. Opens no database or port.
    ///
    /// # Errors
    /// If the settings or the invite code are invalid.
    pub fn load(folder: Folder, flags: Flags) -> Result<Self, ConfigError> {
        let settings = Settings::read(&folder.settings())?;
        let flag_settings = flags.to_settings(&settings);
        let join = match &flags.join {
            Some(code) => {
                let code = value::invite_code(code);
                Some(
                    nexus_transport::identity::InviteCode::parse(code)
                        .map_err(ConfigError::Code)?,
                )
            }
            None => None,
        };
        let cluster_bind = match flags.cluster.or(settings.cluster) {
            Some(address) => ClusterBind::Explicit(address),
            None if join.is_some() || settings.lan => ClusterBind::Lan,
            None => ClusterBind::Loopback,
        };
        let of_flag = |seed| GivenSeed { seed, field: "--seed".to_owned() };
        let mut seeds: Vec<GivenSeed> = flags.seeds.into_iter().map(of_flag).collect();
        seeds.extend(settings.seeds);
        let name = flags.name.or(settings.name);
        let warnings =
            settings.warnings.into_iter().chain(predecessor::data_warning(folder.path())).collect();
        Ok(Self {
            name_given: name.is_some(),
            name: name.unwrap_or_else(host_name),
            machine: [platform::machine_id(), settings.host_id.clone()]
                .map(Option::unwrap_or_default)
                .join("/"),
            host: settings.host_id.unwrap_or_else(host_id),
            http: flags.http.or(settings.http).unwrap_or(HTTP_DEFAULT),
            cluster_bind,
            advertise: settings.advertise,
            allowed_hosts: settings.allowed_hosts,
            local_trust: settings.local_trust,
            expected: settings.cluster_id,
            mdns: settings.mdns && !flags.no_mdns,
            no_mdns: flags.no_mdns,
            agent_port: settings.agent_port.unwrap_or(AGENT_PORT_DEFAULT),
            timing: settings.timing,
            rate_limit: settings.rate_limit.unwrap_or(RATE_DEFAULT),
            rate_burst: settings.rate_burst.unwrap_or(BURST_DEFAULT),
            stance_reminder_minutes: settings.stance_reminder_minutes.unwrap_or(REMINDER_DEFAULT),
            max_auto_turns: settings.max_auto_turns,
            backups: settings.backups.unwrap_or(BACKUPS_DEFAULT),
            portable: settings.portable.unwrap_or_else(platform::has_battery),
            availability: settings.availability,
            outbox: settings.outbox,
            tools: settings.tools,
            bus: settings.bus,
            agents: settings.agents,
            agent_paths: AgentPaths::from_environment(&settings.agent_homes),
            desktop: Desktop::from_environment(),
            seeds,
            join,
            invite_files: flags.invite_files,
            new: flags.new,
            discard: flags.discard,
            is_attended: false,
            moved: flags.moved,
            mine: flags.mine,
            flag_settings,
            warnings,
            folder,
        })
    }
}

/// Returns whether a character is allowed in a name.
fn is_name_char(character: char) -> bool {
    character.is_ascii_alphanumeric() || "._@#-".contains(character)
}

/// Checks a node's name.
///
/// # Errors
/// A message that says which names are valid.
pub fn check_name(name: &str) -> Result<(), String> {
    let length = u32::try_from(name.chars().count()).unwrap_or(u32::MAX);
    if name.chars().all(is_name_char) && (1..=limits::NAME_CHARS_MAX).contains(&length) {
        return Ok(());
    }
    let max = limits::NAME_CHARS_MAX;
    Err(format!("give 1 to {max} characters from A-Z a-z 0-9 . _ @ # -"))
}

/// Checks an address for the cluster's port.
///
/// # Errors
/// A message that says which addresses are valid.
pub(crate) fn check_cluster(address: SocketAddr) -> Result<(), String> {
    if address.ip().is_multicast() {
        return Err("it is a multicast address: give an address of this machine, or 0.0.0.0 or \
                    [::] for all of its interfaces"
            .to_owned());
    }
    Ok(())
}

/// Returns the host's name as a node's name: its first label, limited to what names may contain.
fn host_name() -> String {
    let full = gethostname::gethostname().to_string_lossy().into_owned();
    let label = full.split('.').next().unwrap_or_default();
    let max = usize::try_from(limits::NAME_CHARS_MAX).unwrap_or(usize::MAX);
    let plain = |character| if is_name_char(character) { character } else { '-' };
    let name: String = label.chars().take(max).map(plain).collect();
    if name.is_empty() { "node".to_owned() } else { name }
}

/// Returns the machine id with the network namespace, since containers of one image share the id.
fn host_id() -> String {
    let machine = platform::machine_id()
        .unwrap_or_else(|| gethostname::gethostname().to_string_lossy().into_owned());
    match platform::network_namespace() {
        Some(namespace) => format!("{machine}/{namespace}"),
        None => machine,
    }
}

/// Returns the instance id that the environment gives (`NEXUS_INSTANCE_ID`), if any.
pub fn instance_id_from_env() -> Option<String> {
    environment("NEXUS_INSTANCE_ID")
}

/// Returns the search path for executables (`PATH`).
pub fn search_path() -> std::ffi::OsString {
    std::env::var_os("PATH").unwrap_or_default()
}

/// Returns the configuration folder of a client, if its user chose one.
pub fn client_folder(vendor: VendorRef) -> Option<PathBuf> {
    vendor.info().home_variable.and_then(environment).map(PathBuf::from)
}

/// Returns the user's home folder (`HOME`).
///
/// There is no fallback to the account database: if the variable is unset, that could be another
/// user's home, whose settings would then be changed by accident.
///
/// # Errors
/// If the user has no home folder.
pub fn home() -> Result<PathBuf, FolderError> {
    let home = environment("HOME").map(PathBuf::from);
    home.filter(|home| home.is_absolute()).ok_or(FolderError::NoHome)
}

/// Returns the folder of this user's settings (`XDG_CONFIG_HOME`).
///
/// # Errors
/// If the user has no home folder.
pub fn config_home() -> Result<PathBuf, FolderError> {
    let given = environment("XDG_CONFIG_HOME").map(PathBuf::from);
    given.filter(|given| given.is_absolute()).map_or_else(|| Ok(home()?.join(".config")), Ok)
}

/// Returns the account of the user who ran the command, also under `sudo`.
pub fn account() -> String {
    let account = environment("SUDO_USER").unwrap_or_else(os_user);
    account.strip_prefix(UNNAMED).and_then(account_of).unwrap_or(account)
}

/// The prefix of the placeholder for an unknown user name. The user id follows.
const UNNAMED: &str = "uid-";

/// Returns whether a display is available for a browser.
pub fn has_display() -> bool {
    let shown = ["DISPLAY", "WAYLAND_DISPLAY"].into_iter().any(|name| environment(name).is_some());
    shown || !platform::NEEDS_DISPLAY_VARIABLE
}

/// Returns the terminal width that `COLUMNS` gives, if it is a number.
pub fn columns() -> Option<u16> {
    environment("COLUMNS")?.trim().parse().ok()
}

/// Returns the log filter (`NEXUS_LOG`), if it is set.
pub fn log_filter() -> Option<String> {
    environment("NEXUS_LOG")
}

/// Returns whether a variable is set but blank. That counts as unset, because shells and service
/// files cannot always omit a variable.
pub fn is_blank(key: &std::ffi::OsStr) -> bool {
    std::env::var_os(key).is_some_and(|value| value.as_encoded_bytes().trim_ascii().is_empty())
}

/// Returns the name of the user who runs this process, for `cli-<user>`.
pub fn os_user() -> String {
    let named = ["USER", "LOGNAME", "USERNAME"].into_iter().find_map(environment);
    named.unwrap_or_else(|| format!("{UNNAMED}{}", rustix::process::getuid().as_raw()))
}

/// Looks up an account name by user id in `/etc/passwd`.
fn account_of(id: &str) -> Option<String> {
    let accounts = std::fs::read_to_string("/etc/passwd").ok()?;
    let mut lines = accounts.lines().map(|line| line.split(':').collect::<Vec<_>>());
    let found = lines.find(|fields| fields.get(2) == Some(&id))?;
    found.first().map(|name| (*name).to_owned())
}

/// The version of nexus.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

#[cfg(test)]
mod tests;
