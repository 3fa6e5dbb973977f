//! The agents whose login has expired on this machine.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use nexus_agents::programs::Programs;
use nexus_contract::agents::AgentKind;
use nexus_domain::command::repos::WorkerProblem;
use nexus_rt::lock;
use tokio::time::Instant;

/// The time after which the agent is tried again. A login in the keyring changes no file.
const RETRY_INTERVAL: Duration = Duration::from_secs(15 * 60);
/// The limit of [`Retries`] in a row. An agent may rewrite a refused login in every run.
const RETRIES_MAX: u32 = 2;

#[derive(Debug)]
struct Expired {
    kind: AgentKind,
    since: Instant,
    written_at: Vec<SystemTime>,
}

/// The times that an agent was not paused, because its login changed during the refused run.
#[derive(Debug, Default)]
struct Retries {
    count: u32,
    /// The time of the last one, in seconds since 1970.
    last_at: f64,
}

impl Retries {
    /// Returns whether the agent may run again. Runs that overlap count once.
    fn allow(&mut self, ran: &Range<f64>) -> bool {
        if (ran.end - self.last_at).abs() >= RETRY_INTERVAL.as_secs_f64() {
            *self = Self::default();
        }
        if ran.start < self.last_at {
            return true;
        }
        let is_allowed = self.count < RETRIES_MAX;
        if is_allowed {
            *self = Self { count: self.count + 1, last_at: ran.end };
        }
        is_allowed
    }
}

/// The expired logins, by the names of their agents.
#[derive(Debug)]
pub(crate) struct Logins {
    programs: Arc<Programs>,
    /// The node's settings, which say what containers get.
    settings_file: PathBuf,
    expired: Mutex<BTreeMap<String, Expired>>,
    retries: Mutex<BTreeMap<String, Retries>>,
}

impl Logins {
    pub(crate) fn new(programs: &Arc<Programs>, data: &Path) -> Self {
        let settings_file = data.join("settings.json");
        let (expired, retries) = Default::default();
        Self { programs: Arc::clone(programs), settings_file, expired, retries }
    }

    /// Records that a run was refused, unless it may have used an earlier login than the current
    /// one. `ran` has its start and end, in seconds since 1970.
    pub(crate) fn record_refusal(&self, agent: &str, kind: AgentKind, ran: &Range<f64>) {
        let written_at = self.written_at(kind);
        let mut times = written_at.iter().filter_map(|at| at.duration_since(UNIX_EPOCH).ok());
        let has_changed = times.any(|at| at.as_secs_f64() >= ran.start);
        if has_changed && lock(&self.retries).entry(agent.to_owned()).or_default().allow(ran) {
            return;
        }
        let expired = Expired { kind, since: Instant::now(), written_at };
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

    /// Returns the modification time of each file that a login depends on.
    fn written_at(&self, kind: AgentKind) -> Vec<SystemTime> {
        let homes = self.programs.homes();
        let files = homes.vendor(kind).login_files().iter().map(|name| homes.of(kind).join(name));
        let files = files.chain([self.settings_file.clone()]);
        let written = files.filter_map(|file| file.metadata().ok()?.modified().ok());
        written.chain(nexus_rt::secrets::changed_at()).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File};

    use nexus_vendors::Homes;
    use tempfile::TempDir;

    use super::*;

    const LOGIN: &str = ".claude/.credentials.json";

    struct Machine(TempDir, Logins);

    impl Machine {
        fn new() -> Self {
            let home = tempfile::tempdir().unwrap();
            fs::create_dir(home.path().join(".claude")).unwrap();
            let programs = Programs::new(Homes::for_user(home.path()), None, home.path());
            let logins = Logins::new(&Arc::new(programs), home.path());
            Self(home, logins)
        }

        /// Writes a file at a time after the start of the test.
        fn write(&self, name: &str, second: u32) {
            let file = File::create(self.0.path().join(name)).unwrap();
            file.set_modified(UNIX_EPOCH + Duration::from_secs_f64(at(second))).unwrap();
        }

        fn is_paused(&self) -> bool {
            self.1.problem("claude").is_some()
        }

        /// Returns whether the agent is paused after a refused run.
        fn refuse(&self, start: u32, end: u32) -> bool {
            self.1.record_refusal("claude", AgentKind::Claude, &(at(start)..at(end)));
            self.is_paused()
        }
    }

    fn at(second: u32) -> f64 {
        1_800_000_000.0 + f64::from(second)
    }

    #[test]
    fn runs_from_before_a_login_do_not_pause_the_agent_again() {
        let machine = Machine::new();
        assert!(machine.refuse(0, 10));
        machine.write(LOGIN, 11);
        for end in 12..20 {
            assert!(!machine.refuse(1, end), "{end}");
        }
        assert!(machine.refuse(30, 40), "the new login was refused too");
    }

    #[test]
    fn agent_that_rewrites_its_login_in_every_run_is_paused() {
        let machine = Machine::new();
        let run = |start| {
            machine.write(LOGIN, start + 1);
            machine.refuse(start, start + 2)
        };
        assert_eq!([0, 20, 40, 60].map(run), [false, false, true, true]);
        assert!(!run(1_000), "the limit lasts for 15 minutes");
    }

    #[test]
    fn login_restored_from_an_older_copy_ends_the_pause() {
        let machine = Machine::new();
        machine.write(LOGIN, 1);
        machine.write("settings.json", 2);
        assert!(machine.refuse(5, 10));
        machine.write(LOGIN, 0);
        assert!(!machine.is_paused());
    }
}
