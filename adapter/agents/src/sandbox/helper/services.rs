//! Starts a project's services among the commands, and notices those that fail.

use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use nexus_rt::{Clock as _, SystemClock};
use rustix::process::{Pid, Signal, kill_process_group};

use super::{FAILED, NOT_FOUND, exit_code, pause, ports};
use crate::sandbox::plan::Inside;
use crate::sandbox::{Readiness, SERVICE_LOGS, Service};

/// The size of the end of a log that an error quotes.
const QUOTED_BYTES_MAX: u64 = 1_500;
/// The pauses between two tries of a service.
const PAUSES_BETWEEN_TRIES: u32 = 5;

/// The reason why a service cannot be used.
#[derive(Debug, Clone)]
pub(super) struct Failure {
    pub(super) text: String,
    /// The exit code for a command that needs the service.
    pub(super) code: u8,
}

/// The services of a sandbox.
#[derive(Debug, Default)]
pub(super) struct Services {
    started: Vec<(String, Child)>,
    failure: Option<Failure>,
}

impl Services {
    /// Starts each service once the one before it is ready. Stops at the first failure.
    pub(super) fn start(inside: &Inside) -> Self {
        let mut all = Self::default();
        for service in &inside.services {
            let name = &service.name;
            match all.start_one(service, inside) {
                Ok(true) => continue,
                Ok(false) => {
                    let what = format!("was not ready after {} s", service.timeout.as_secs());
                    all.failure.get_or_insert_with(|| failure(name, &what, FAILED));
                }
                Err(error) => {
                    all.failure = Some(failure(name, &format!("cannot start ({error})"), FAILED));
                }
            }
            break;
        }
        all
    }

    /// Returns the first failure so far. A command that exits with 0 has started a daemon.
    pub(super) fn failure(&mut self) -> Option<&Failure> {
        if self.failure.is_none() {
            self.failure = self.started.iter_mut().find_map(|(name, child)| {
                let code = exit_code(child.try_wait().ok()?.filter(|status| !status.success())?);
                let own = if code == NOT_FOUND { NOT_FOUND } else { FAILED };
                Some(failure(name, &format!("has exited with code {code}"), own))
            });
        }
        self.failure.as_ref()
    }

    /// Returns whether the service got ready.
    fn start_one(&mut self, service: &Service, inside: &Inside) -> io::Result<bool> {
        fs::create_dir_all(SERVICE_LOGS)?;
        let log = File::options().append(true).create(true).open(log_of(&service.name))?;
        let shell = |script: &str| {
            let mut shell = Command::new("/bin/sh");
            shell.args(["-ec", script]).current_dir(&inside.folder).envs(&inside.variables);
            shell.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log.try_clone()?);
            shell.process_group(0).spawn()
        };
        self.started.push((service.name.clone(), shell(&service.run)?));
        // A count of pauses would be too long on a busy machine.
        let since = SystemClock.boot_millis();
        let is_late = || {
            u128::from(SystemClock.boot_millis().saturating_sub(since))
                > service.timeout.as_millis()
        };
        while self.failure().is_none() && !is_late() {
            let is_ready = match &service.ready {
                Readiness::Port(port) => ports::connect(*port).is_some(),
                Readiness::Command(script) => passes(shell(script)?, &is_late)?,
            };
            if is_ready {
                return Ok(true);
            }
            (0..PAUSES_BETWEEN_TRIES).for_each(|_| pause());
        }
        Ok(false)
    }
}

fn passes(mut probe: Child, is_late: &dyn Fn() -> bool) -> io::Result<bool> {
    loop {
        if let Some(status) = probe.try_wait()? {
            return Ok(status.success());
        } else if is_late() {
            kill_process_group(Pid::from_child(&probe), Signal::KILL)?;
        }
        pause();
    }
}

fn log_of(name: &str) -> PathBuf {
    Path::new(SERVICE_LOGS).join(format!("{name}.log"))
}

/// Describes a failure with the end of the service's log, and adds it to that log for the agent.
fn failure(name: &str, what: &str, code: u8) -> Failure {
    let start = format!("nexus: the service {name} of .nexus.toml {what}");
    let quote = || {
        let mut log = File::options().read(true).append(true).open(log_of(name))?;
        log.seek(SeekFrom::Start(log.metadata()?.len().saturating_sub(QUOTED_BYTES_MAX)))?;
        let mut end = Vec::new();
        (&log).take(QUOTED_BYTES_MAX).read_to_end(&mut end)?;
        io::Write::write_all(&mut log, format!("{start}\n").as_bytes()).map(|()| end)
    };
    let end = quote().unwrap_or_default();
    let text = match String::from_utf8_lossy(&end).trim() {
        "" => format!("{start}, and has printed nothing"),
        end => format!("{start}. Its output ends with:\n{end}"),
    };
    Failure { text, code }
}
