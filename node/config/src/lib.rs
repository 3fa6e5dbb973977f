//! A node's configuration: flags, settings, environment and the data folder.

pub mod folder;
pub mod predecessor;
mod settings;
pub mod value;

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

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
use nexus_domain::command::Timing;
use nexus_rt::platform;
use nexus_vendors::{Homes, VendorRef};
pub use settings::Settings;
pub use settings::SettingsError;

/// Where HTTP is served unless the user says otherwise.
pub(crate) const HTTP_DEFAULT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 5688);
/// The cluster's UDP port unless the user says otherwise.
pub(crate) const CLUSTER_PORT: u16 = nexus_discovery::seeds::DEFAULT_PORT;
/// Calls per second and caller, as clients of n2n-nexus know it.
const RATE_DEFAULT: u32 = 20;
/// Calls at once, as clients of n2n-nexus know it.
const BURST_DEFAULT: u32 = 60;
/// How many minutes a meeting is quiet before its approvers are reminded, as users of n2n-nexus
/// know it.
const REMINDER_DEFAULT: u32 = 10;

/// How many daily backups are kept.
const BACKUPS_DEFAULT: u32 = 7;

/// What `nexus up` takes on its command line.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct Flags {
    /// The node's name [default: the host's]; a name that is taken gets a number, and a member that
    /// is given a new one is renamed
    #[arg(long, value_name = "NAME", value_parser = value::node_name)]
    pub name: Option<String>,
    /// Where to serve HTTP [default: 127.0.0.1:5688]; port 0 picks a free one
    #[arg(long, value_name = "ADDR:PORT", value_parser = value::http)]
    pub http: Option<SocketAddr>,
    /// Where other nodes reach this one (UDP); the address is bound and advertised as given, and
    /// opens this machine to the LAN without an invite [default: loopback until invite or --join,
    /// then port 5689 on all interfaces]
    #[arg(long, value_name = "ADDR:PORT", value_parser = value::cluster)]
    pub cluster: Option<SocketAddr>,
    /// Join the cluster that printed this code (`nexus invite` there)
    #[arg(long, value_name = "CODE")]
    pub join: Option<String>,
    /// Where to look for a member, if the LAN carries no multicast; can be given several times
    #[arg(long = "seed", value_name = "HOST:PORT")]
    pub seeds: Vec<Seed>,
    /// Do not use multicast DNS, neither to announce this node nor to find others
    #[arg(long)]
    pub no_mdns: bool,
    /// Create a new cluster even if the settings name another
    #[arg(long, conflicts_with = "join")]
    pub new: bool,
    /// With --join: leave the current cluster; its data is kept next to the data folder
    #[arg(long, requires = "join")]
    pub discard: bool,
}

/// Where the cluster's port is bound, and what of that is told to others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Place {
    /// Loopback: nobody has been invited yet, so nobody needs to reach this node.
    Silent,
    /// Every interface: an invite or a join opened the LAN.
    Lan,
    /// As the user gave it, loopback too.
    Given(SocketAddr),
}

impl Place {
    /// Returns the address to bind.
    pub fn bind(self) -> SocketAddr {
        match self {
            // Nobody is told about this port, so any will do; and the well-known one stays free for
            // the LAN, which opens before loopback closes.
            Self::Silent => SocketAddr::new(Ipv4Addr::LOCALHOST.into(), 0),
            Self::Lan => SocketAddr::new(Ipv6Addr::UNSPECIFIED.into(), CLUSTER_PORT),
            Self::Given(address) => address,
        }
    }

    /// Returns whether this node may be heard on the LAN.
    pub fn is_open(self) -> bool {
        match self {
            Self::Silent => false,
            Self::Lan => true,
            Self::Given(address) => !address.ip().is_loopback(),
        }
    }
}

/// An address from the settings that others are told; without a port, the bound one is meant.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Advertised {
    /// The address.
    pub ip: IpAddr,
    /// The port, if it is not the bound one.
    pub port: Option<u16>,
}

/// A seed, and where the user wrote it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GivenSeed {
    /// The address or name.
    pub seed: Seed,
    /// The flag, or the field of the settings.
    pub field: String,
}

/// Whether loopback calls need the token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum LocalTrust {
    /// Every call brings it.
    #[default]
    Token,
    /// Tool calls from this machine come without, as clients of n2n-nexus make them.
    Open,
}

/// How the registry of 0xAgent is served.
#[derive(Clone, PartialEq, Eq)]
pub struct Bus {
    /// Where.
    pub address: SocketAddr,
    /// What every request has to bring; only on loopback there may be none.
    pub token: Option<String>,
}

impl std::fmt::Debug for Bus {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // The token must never appear in a log.
        out.debug_struct("Bus").field("address", &self.address).finish_non_exhaustive()
    }
}

/// What the settings say about the coding agents of this machine.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AgentRules {
    /// What others may do with them, besides what the log says; names are in lower case.
    pub rights: Vec<(String, Terms)>,
    /// Whether a person is asked before a conversation here has an agent do something, or stop.
    pub confirms_orders: bool,
    /// How long a run may take.
    pub(crate) run_limit: Option<Duration>,
    /// How long it may be silent.
    pub(crate) silence_limit: Option<Duration>,
}

impl AgentRules {
    /// Returns the limits of runs.
    pub fn limits(&self) -> Limits {
        let usual = Limits::default();
        let whole = self.run_limit.unwrap_or(usual.whole);
        Limits { whole, silence: self.silence_limit.unwrap_or(usual.silence), ..usual }
    }
}

/// Everything that a node is started with.
#[derive(Debug, Clone)]
pub struct Config {
    /// The data folder.
    pub folder: Folder,
    /// The name to ask for.
    pub name: String,
    /// Whether the user gave it: then a member with another name asks for it too.
    pub name_given: bool,
    /// What tells this machine from others.
    pub host: String,
    /// Where to serve HTTP.
    pub http: SocketAddr,
    /// Where to bind the cluster's port.
    pub place: Place,
    /// Addresses to tell others, instead of those found.
    pub advertise: Vec<Advertised>,
    /// Names, besides addresses, under which HTTP may be called.
    pub allowed_hosts: Vec<String>,
    /// Whether loopback calls need the token.
    pub local_trust: LocalTrust,
    /// The cluster that this folder is expected to belong to.
    pub expected: Option<String>,
    /// Whether multicast DNS may be used at all.
    pub mdns: bool,
    /// Whether it was turned off on the command line.
    pub no_mdns: bool,
    /// The timing profile, if one is set.
    pub timing: Option<Timing>,
    /// Calls per second and caller; 0 means no limit.
    pub rate_limit: u32,
    /// Calls at once and caller.
    pub rate_burst: u32,
    /// How many minutes a meeting must be quiet before those who have not taken a stance on a draft
    /// that was published here are reminded; 0: never.
    pub stance_reminder_minutes: u32,
    /// How many turns nexus may begin in a conversation between two inputs of its user; 0 means no
    /// limit.
    pub max_auto_turns: u32,
    /// How many daily backups are kept; 0 for none.
    pub backups: u32,
    /// Whether this machine is carried about, and so sleeps at any time.
    pub portable: bool,
    /// Whether machines that sleep keep their votes rather than leave one to decide alone.
    pub keeps_votes: bool,
    /// Whether messages wait on this machine while no majority answers.
    pub outbox: bool,
    /// The tools of `/mcp`.
    pub tools: ToolSet,
    /// The registry of 0xAgent, if it is served.
    pub bus: Option<Bus>,
    /// What holds for coding agents.
    pub agents: AgentRules,
    /// Where members may be.
    pub seeds: Vec<GivenSeed>,
    /// The invite code to join with.
    pub join: Option<nexus_transport::identity::InviteCode>,
    /// Whether to make a new cluster even if another one is expected.
    pub new: bool,
    /// Whether to leave the present cluster for the code's.
    pub discard: bool,
    /// What the user should know before the node starts.
    pub warnings: Vec<String>,
}

/// Why a node cannot be started with what was given.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The settings are invalid, or cannot be saved.
    #[error(transparent)]
    Settings(#[from] SettingsError),
    /// The invite code is malformed.
    #[error("invite code (--join) cannot be used")]
    Code(#[source] nexus_transport::identity::InviteError),
}

impl ConfigError {
    /// Returns whether the command line is wrong, and not a file.
    pub fn is_usage(&self) -> bool {
        match self {
            Self::Code(_) => true,
            Self::Settings(_) => false,
        }
    }
}

impl Config {
    /// Reads and checks everything; opens nothing.
    ///
    /// # Errors
    /// If the settings or the invite code are invalid.
    pub fn load(folder: Folder, flags: Flags) -> Result<Self, ConfigError> {
        let settings = Settings::read(&folder.settings())?;
        let join = match &flags.join {
            Some(code) => {
                let code = value::code(code);
                Some(
                    nexus_transport::identity::InviteCode::parse(code)
                        .map_err(ConfigError::Code)?,
                )
            }
            None => None,
        };
        let place = match flags.cluster.or(settings.cluster) {
            Some(address) => Place::Given(address),
            None if join.is_some() || settings.lan => Place::Lan,
            None => Place::Silent,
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
            host: settings.host_id.unwrap_or_else(host_id),
            http: flags.http.or(settings.http).unwrap_or(HTTP_DEFAULT),
            place,
            advertise: settings.advertise,
            allowed_hosts: settings.allowed_hosts,
            local_trust: settings.local_trust,
            expected: settings.cluster_id,
            mdns: settings.mdns && !flags.no_mdns,
            no_mdns: flags.no_mdns,
            timing: settings.timing,
            rate_limit: settings.rate_limit.unwrap_or(RATE_DEFAULT),
            rate_burst: settings.rate_burst.unwrap_or(BURST_DEFAULT),
            stance_reminder_minutes: settings.stance_reminder_minutes.unwrap_or(REMINDER_DEFAULT),
            max_auto_turns: settings.max_auto_turns.unwrap_or(0),
            backups: settings.backups.unwrap_or(BACKUPS_DEFAULT),
            portable: settings.portable.unwrap_or_else(platform::has_battery),
            keeps_votes: settings.keeps_votes,
            outbox: settings.outbox,
            tools: settings.tools,
            bus: settings.bus,
            agents: settings.agents,
            seeds,
            join,
            new: flags.new,
            discard: flags.discard,
            warnings,
            folder,
        })
    }
}

/// Returns whether a name may have this letter.
fn is_of_name(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || "._@#-".contains(letter)
}

/// Checks a node's name.
///
/// # Errors
/// What is right.
pub fn check_name(name: &str) -> Result<(), String> {
    let length = u32::try_from(name.chars().count()).unwrap_or(u32::MAX);
    if name.chars().all(is_of_name) && (1..=limits::NAME_CHARS_MAX).contains(&length) {
        return Ok(());
    }
    let most = limits::NAME_CHARS_MAX;
    Err(format!("give 1 to {most} characters from A-Z a-z 0-9 . _ @ # -"))
}

/// Checks an address for the cluster's port.
///
/// # Errors
/// What is right.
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
    let most = usize::try_from(limits::NAME_CHARS_MAX).unwrap_or(usize::MAX);
    let plain = |letter| if is_of_name(letter) { letter } else { '-' };
    let name: String = label.chars().take(most).map(plain).collect();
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
pub fn instance_given() -> Option<String> {
    environment("NEXUS_INSTANCE_ID")
}

/// Returns the folders in which a shell looks for programs (`PATH`).
pub fn search_path() -> std::ffi::OsString {
    std::env::var_os("PATH").unwrap_or_default()
}

/// Returns the configuration folder of a client, if its user chose one.
pub fn client_folder(vendor: VendorRef) -> Option<PathBuf> {
    vendor.info().home_variable.and_then(environment).map(PathBuf::from)
}

/// Returns the folders of the coding agents.
pub fn agent_homes() -> Homes {
    // Without a home, nothing of them is found.
    Homes::find(&home().unwrap_or_default(), |name| std::env::var_os(name))
}

/// Returns the user's home folder (`HOME`).
///
/// The system knows one for each account too. But where the variable is missing, that may be
/// somebody else's, and settings would be changed that nobody meant.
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

/// Returns the account of whoever typed the command, also behind `sudo`.
pub fn account() -> String {
    let account = environment("SUDO_USER").unwrap_or_else(os_user);
    account.strip_prefix(UNNAMED).and_then(account_of).unwrap_or(account)
}

/// How an account is called of which the environment tells no name; its number follows.
const UNNAMED: &str = "uid-";

/// Accounts that say nothing of who uses them.
const COMMON_ACCOUNTS: [&str; 8] =
    ["root", "admin", "administrator", "user", "ubuntu", "debian", "ec2-user", "pi"];

/// Returns the name of whoever types this, for the others: that of the account, with the machine's
/// where many are called so.
pub fn person() -> String {
    let plain = |letter| if is_of_name(letter) { letter } else { '-' };
    let account: String = account().to_lowercase().chars().map(plain).collect();
    let name = if COMMON_ACCOUNTS.contains(&account.as_str()) {
        format!("{account}@{}", host_name().to_lowercase())
    } else {
        account
    };
    let most = usize::try_from(limits::NAME_CHARS_MAX).unwrap_or(usize::MAX);
    name.chars().take(most).collect()
}

/// Returns whether a browser could show anything here.
pub fn has_display() -> bool {
    let shown = ["DISPLAY", "WAYLAND_DISPLAY"].into_iter().any(|name| environment(name).is_some());
    shown || !cfg!(all(unix, not(target_os = "macos")))
}

/// Returns what to log (`NEXUS_LOG`), if the environment says so.
pub fn log_filter() -> Option<String> {
    environment("NEXUS_LOG")
}

/// Returns whether a variable is set and has nothing in it. Shells and service files cannot always
/// leave a variable out, so that is the same as an unset one.
pub fn is_blank(key: &std::ffi::OsStr) -> bool {
    std::env::var_os(key).is_some_and(|value| value.as_encoded_bytes().trim_ascii().is_empty())
}

/// Returns the name of the user who runs this process, for `cli-<user>`.
pub fn os_user() -> String {
    let named = ["USER", "LOGNAME", "USERNAME"].into_iter().find_map(environment);
    named.unwrap_or_else(|| format!("{UNNAMED}{}", rustix::process::getuid().as_raw()))
}

/// Returns the name of an account by its number, if this machine keeps it in the usual file.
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
