//! Finds the installed agents, and counts their running processes.
//!
//! Anything that cannot be determined is left empty: a machine with a broken binary still shows its
//! sessions.

mod find;
mod identity;
mod logins;
pub mod open_terminals;
pub(crate) mod processes;

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use find::Search;
use identity::Identities;
use nexus_contract::agents::{Agent, AgentKind};
use nexus_rt::boxed;
use nexus_vendors::{Homes, Info, VendorRef};
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, BufReader};
use tokio::process::Command;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};

/// Cache lifetime of the list of installed agents.
const INSTALLED_TTL: Duration = Duration::from_secs(60);
/// Cache lifetime of the process counts.
const RUNNING_TTL: Duration = Duration::from_secs(2);
/// Timeout for `--version`.
const VERSION_TIMEOUT: Duration = Duration::from_secs(8);
/// Time to wait for the exit code of a binary that only wrote to standard error. Unless it fails,
/// that text is its version.
const EXIT_CODE_TIMEOUT: Duration = Duration::from_secs(1);
const VERSION_CHARACTERS_MAX: usize = 60;
/// Number of output bytes that are searched for the version.
const VERSION_BYTES_MAX: u64 = 4_096;

/// The binaries of the coding agents on this machine.
#[derive(Debug)]
pub struct Programs {
    homes: Homes,
    search: Search,
    identities: Identities,
    cache: Mutex<Cache>,
}

/// Cached results, each with its time.
#[derive(Debug, Default)]
struct Cache {
    installed: Option<(Instant, Vec<Agent>)>,
    running: Option<(Instant, Vec<u32>)>,
}

impl Programs {
    /// Searches `path`, and then the usual install folders below `home`: a service often has a
    /// short `PATH`.
    #[must_use]
    pub fn new(homes: Homes, path: Option<OsString>, home: &Path) -> Self {
        let search = Search { path: path.unwrap_or_default(), home: home.to_owned() };
        Self { homes, search, identities: Identities::default(), cache: Mutex::default() }
    }

    /// Describes each agent on this machine; `fresh` bypasses the cache.
    #[boxed]
    pub async fn agents(&self, fresh: bool) -> Vec<Agent> {
        // Held during the search, so that concurrent callers share one.
        let mut cache = self.cache.lock().await;
        if fresh {
            let shared = |vendor: VendorRef| vendor.info().shared_name.as_ref();
            let names: Vec<_> = self.homes.vendors().filter_map(shared).collect();
            self.identities.forget_unmatched(&names);
        }
        let is_fresh = |at: &Instant, limit| !fresh && at.elapsed() < limit;
        let known = cache.installed.take().filter(|(at, _)| is_fresh(at, INSTALLED_TTL));
        let (at, mut agents) = match known {
            Some(known) => known,
            None => (Instant::now(), self.find_all().await),
        };
        let counted = cache.running.take().filter(|(at, _)| is_fresh(at, RUNNING_TTL));
        let (counted_at, running) = match counted {
            Some(counted) => counted,
            None => (Instant::now(), processes::count(&self.homes, &processes::own().await)),
        };
        for (agent, running) in agents.iter_mut().zip(&running) {
            agent.running = if agent.installed { *running } else { 0 };
        }
        cache.running = Some((counted_at, running));
        cache.installed = Some((at, agents.clone()));
        agents
    }

    /// Returns the binary of an agent, as far as it is known without running anything.
    pub fn cli(&self, kind: AgentKind) -> Option<PathBuf> {
        let info = self.info(kind);
        let is_it = |program: &PathBuf| self.is_identified(info, program) == Some(true);
        self.search.program(info).or_else(|| self.search.ambiguous(info).into_iter().find(is_it))
    }

    /// Returns the binary of an agent. A binary with an ambiguous name is run once to identify it,
    /// for up to 8 seconds; afterwards [`Self::cli`] knows the result too.
    #[boxed]
    pub async fn find(&self, kind: AgentKind) -> Option<PathBuf> {
        if let Some(program) = self.cli(kind) {
            return Some(program);
        }
        let probe = |program: PathBuf| async move {
            self.identities.probe(&program, &self.path_for(&program), self.user_home()).await;
        };
        let ambiguous = self.search.ambiguous(self.info(kind));
        futures::future::join_all(ambiguous.into_iter().map(probe)).await;
        self.cli(kind)
    }

    /// Returns true if the agent's binary exists, or an ambiguous one that has not been identified.
    pub(crate) fn may_have(&self, kind: AgentKind) -> bool {
        let info = self.info(kind);
        let may_be = |program: &PathBuf| self.is_identified(info, program) != Some(false);
        self.search.program(info).is_some() || self.search.ambiguous(info).iter().any(may_be)
    }

    fn is_identified(&self, info: &Info, program: &Path) -> Option<bool> {
        self.identities.matches(info.shared_name.as_ref()?, program)
    }

    fn info(&self, kind: AgentKind) -> &'static Info {
        self.homes.vendor(kind).info()
    }

    /// Returns the vendors and their configuration folders.
    pub fn homes(&self) -> &Homes {
        &self.homes
    }

    /// Returns the user's home.
    pub fn user_home(&self) -> &Path {
        &self.search.home
    }

    /// Returns the `PATH` for a binary. It includes the binary's folder, which often has the
    /// interpreter of a script.
    pub(crate) fn path_for(&self, program: &Path) -> OsString {
        let own = program.parent().map(Path::to_owned);
        let folders = std::env::split_paths(&self.search.path).chain(own);
        // An empty entry would mean the agent's working directory.
        let folders = folders.filter(|folder| !folder.as_os_str().is_empty());
        std::env::join_paths(folders).unwrap_or_else(|_| self.search.path.clone())
    }

    async fn find_all(&self) -> Vec<Agent> {
        let agents = self.homes.vendors().map(|vendor| self.agent(vendor.kind()));
        futures::future::join_all(agents.collect::<Vec<_>>()).await
    }

    async fn agent(&self, id: AgentKind) -> Agent {
        let cli = self.find(id).await;
        let sessions = self.homes.of(id).join(self.info(id).sessions_folder);
        let sessions = sessions.is_dir().then_some(sessions);
        let text = |path: PathBuf| path.to_string_lossy().into_owned();
        let version = match &cli {
            Some(program) => match self.homes.vendor(id).read_version(program) {
                Some(version) => version.chars().take(VERSION_CHARACTERS_MAX).collect(),
                None => version(program, &self.path_for(program)).await,
            },
            None => String::new(),
        };
        Agent {
            id,
            name: id.name().to_owned(),
            installed: cli.is_some() || sessions.is_some(),
            cli: cli.map(text),
            version,
            sessions_root: sessions.map_or_else(String::new, text),
            running: 0,
        }
    }
}

/// Returns the first line of a binary's `--version` output.
async fn version(program: &Path, path: &OsString) -> String {
    let mut command = Command::new(program);
    command.arg("--version").env("PATH", path).process_group(0).kill_on_drop(true);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let Ok(mut child) = command.spawn() else { return String::new() };
    let (Some(output), Some(mut errors)) = (child.stdout.take(), child.stderr.take()) else {
        return String::new();
    };
    let group = child.id().and_then(|id| Pid::from_raw(i32::try_from(id).ok()?));
    let line = async {
        let text = first_line(output).await;
        if !text.is_empty() {
            return text;
        }
        let text = first_line(&mut errors).await;
        let ended = timeout(EXIT_CODE_TIMEOUT, child.wait()).await;
        if matches!(ended, Ok(Ok(status)) if !status.success()) { String::new() } else { text }
    };
    let line = timeout(VERSION_TIMEOUT, line).await.unwrap_or_default();
    // The binary may hang, or be a script whose child hangs.
    if let Some(group) = group {
        kill_process_group(group, Signal::KILL).ok();
    }
    line
}

async fn first_line(from: impl AsyncRead + Unpin) -> String {
    let mut line = Vec::new();
    // What was read before an error counts too.
    BufReader::new(from.take(VERSION_BYTES_MAX)).read_until(b'\n', &mut line).await.ok();
    String::from_utf8_lossy(&line).trim().chars().take(VERSION_CHARACTERS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn programs(home: &Path) -> Programs {
        Programs::new(Homes::find(home, |_| None), None, home)
    }

    #[test]
    fn empty_path_gets_only_the_folder_of_the_binary() {
        assert_eq!(programs(Path::new("/h")).path_for(Path::new("/h/bin/codex")), "/h/bin");
    }

    #[tokio::test]
    async fn process_counts_expire_before_the_installed_list() {
        let home = tempfile::tempdir().unwrap();
        let programs = programs(home.path());
        let sessions = home.path().join(".claude/projects");
        std::fs::create_dir_all(&sessions).unwrap();
        let agents = programs.agents(false).await;
        std::fs::remove_dir(sessions).unwrap();
        for (age, believed) in
            [(1, (true, true)), (2, (true, false)), (58, (true, false)), (60, (false, false))]
        {
            let at = Instant::now() - Duration::from_secs(age);
            let installed = Some((at, agents.clone()));
            let running = Some((at, vec![u32::MAX; 3]));
            *programs.cache.lock().await = Cache { installed, running };
            let claude = programs.agents(false).await.remove(0);
            assert_eq!((claude.installed, claude.running == u32::MAX), believed, "{age}");
        }
    }
}
