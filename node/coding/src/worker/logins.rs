//! The agents whose login has expired on this machine.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use nexus_agents::programs::Programs;
use nexus_contract::agents::AgentKind;
use nexus_domain::command::repos::WorkerProblem;
use nexus_rt::lock;
use tokio::time::Instant;

/// The time after which the agent is tried again. A login in the keyring changes no file.
const RETRY_INTERVAL: Duration = Duration::from_secs(15 * 60);

#[derive(Debug)]
struct Expired {
    kind: AgentKind,
    since: Instant,
    written_at: Option<SystemTime>,
}

/// The expired logins, by the names of their agents.
#[derive(Debug)]
pub(crate) struct Logins {
    programs: Arc<Programs>,
    /// The node's settings, which say what containers get.
    settings_file: PathBuf,
    expired: Mutex<BTreeMap<String, Expired>>,
}

impl Logins {
    pub(crate) fn new(programs: &Arc<Programs>, data: &Path) -> Self {
        let settings_file = data.join("settings.json");
        Self { programs: Arc::clone(programs), settings_file, expired: Mutex::default() }
    }

    pub(crate) fn mark_expired(&self, agent: &str, kind: AgentKind) {
        let expired = Expired { kind, since: Instant::now(), written_at: self.written_at(kind) };
        lock(&self.expired).insert(agent.to_owned(), expired);
    }

    /// Returns the problem of an agent that is still logged out, preferably that of `usual`.
    pub(crate) fn problem(&self, usual: &str) -> Option<WorkerProblem> {
        let mut expired = lock(&self.expired);
        expired.retain(|_, login| {
            login.since.elapsed() < RETRY_INTERVAL
                && login.written_at == self.written_at(login.kind)
        });
        let (agent, login) = expired.get_key_value(usual).or_else(|| expired.first_key_value())?;
        let command = self.programs.homes().vendor(login.kind).info().login_command;
        let why = format!(
            "the login of {agent} was refused: run `{command}` there, or renew its API key with \
             `nexus secret set NAME`; containers also need `nexus repo add --pass-login {}`",
            login.kind.id()
        );
        Some(WorkerProblem { why, agent: Some(agent.clone()) })
    }

    fn written_at(&self, kind: AgentKind) -> Option<SystemTime> {
        let homes = self.programs.homes();
        let files = homes.vendor(kind).login_files().iter().map(|name| homes.of(kind).join(name));
        let files = files.chain([self.settings_file.clone()]);
        let written = files.filter_map(|file| file.metadata().ok()?.modified().ok());
        written.chain(nexus_rt::secrets::changed_at()).max()
    }
}
