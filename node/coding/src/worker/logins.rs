//! The agents whose login has expired on this machine.

use std::collections::BTreeMap;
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
    expired: Mutex<BTreeMap<String, Expired>>,
}

impl Logins {
    pub(crate) fn new(programs: &Arc<Programs>) -> Self {
        Self { programs: Arc::clone(programs), expired: Mutex::default() }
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
            "the login of {agent} was refused: run `{command}` there, or renew its API key"
        );
        Some(WorkerProblem { why, agent: Some(agent.clone()) })
    }

    fn written_at(&self, kind: AgentKind) -> Option<SystemTime> {
        let homes = self.programs.homes();
        let files = homes.vendor(kind).login_files().iter().map(|name| homes.of(kind).join(name));
        files.filter_map(|file| file.metadata().ok()?.modified().ok()).max()
    }
}
