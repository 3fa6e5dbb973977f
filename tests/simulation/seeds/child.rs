//! The process that runs one seed: this binary starts itself, and reads the result from its output.

use std::collections::BTreeMap;
use std::fmt;
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use nexus_rt::KnownBug;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::FormatTime;

use super::{chosen_bug, name_of, number, variable};
use crate::director::Director;
use crate::time::Time;
use crate::trace::Trace;
use crate::{entropy, run};

/// The folder for the machines' files. Only a child has this variable.
const FOLDER_VARIABLE: &str = "NEXUS_SIMULATION_FOLDER";
const PRINTS_VARIABLE: &str = "NEXUS_SIMULATION_PRINTS";
/// The real time after which a run counts as stuck. A busy loop stops the simulated time.
const REAL_TIME_MAX: Duration = Duration::from_secs(180);
/// The stack of the simulation's thread, which polls deeply nested futures.
const STACK_BYTES: usize = 64 << 20;

/// A seed to run.
#[derive(Clone, Copy)]
pub(super) struct Run {
    pub(super) seed: u64,
    pub(super) bug: Option<KnownBug>,
    /// True if the trace is printed.
    pub(super) prints: bool,
}

/// The result of a run that passed.
#[derive(Debug, Default)]
pub(super) struct Report {
    pub(super) hash: String,
    pub(super) counters: BTreeMap<String, u64>,
}

impl Run {
    /// Runs the seed in a new process. A failure has the command that repeats it.
    pub(super) fn start(self) -> Result<Report, String> {
        // In memory, the syncs that are not simulated cost nothing.
        let folder = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
        let mut child = Command::new("/proc/self/exe")
            .args(["seeds::child::run_one_seed", "--exact", "--ignored", "--nocapture", "--quiet"])
            .env(FOLDER_VARIABLE, folder.path())
            .env(PRINTS_VARIABLE, if self.prints { "1" } else { "" })
            .env("NEXUS_PROVE_SEED", self.seed.to_string())
            .env("NEXUS_PROVE_BUG", self.bug.map(name_of).unwrap_or_default())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut report = Report::default();
        let mut failure = String::new();
        for line in BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap) {
            if self.prints {
                println!("{line}");
            }
            match line.splitn(3, ' ').collect::<Vec<_>>()[..] {
                _ if !failure.is_empty() => failure = format!("{failure}\n{line}"),
                ["failed:", ..] => failure = line,
                ["passed:", "trace", hash] => report.hash = hash.to_owned(),
                ["count:", count, name] => {
                    report.counters.insert(name.to_owned(), count.parse().unwrap());
                }
                _ => {}
            }
        }
        let status = child.wait().unwrap();
        if status.success() && !report.hash.is_empty() {
            return Ok(report);
        }
        let failure = if failure.is_empty() { format!("failed: {status}") } else { failure };
        let bug = self.bug.map(|bug| format!(" --bug {}", name_of(bug))).unwrap_or_default();
        Err(format!("seed {0} {failure}\nrepeat it with: ops/prove --seed {0}{bug}", self.seed))
    }
}

#[test]
#[ignore = "started by the other tests"]
fn run_one_seed() {
    let Some(folder) = variable(FOLDER_VARIABLE).map(PathBuf::from) else { return };
    let seed = number("NEXUS_PROVE_SEED").unwrap();
    let run = Run { seed, bug: chosen_bug(), prints: variable(PRINTS_VARIABLE).is_some() };
    // Jobs and tokio catch panics, but none may go unnoticed.
    std::panic::set_hook(Box::new(|panic| exit(Err(format!("no panics: {panic}")))));
    let trace = Trace::new(Time::default(), run.prints);
    if run.prints {
        // On the simulation's thread, the filter's hash maps would draw from its entropy.
        let filter = variable("RUST_LOG").unwrap_or_else(|| "nexus=info".to_owned());
        let filter = EnvFilter::new(format!("simulation=info,{filter}"));
        let logs = tracing_subscriber::fmt().with_env_filter(filter).with_ansi(false);
        logs.with_timer(trace.time().clone()).with_target(false).init();
    }
    let thread = std::thread::Builder::new().stack_size(STACK_BYTES);
    thread.spawn(move || simulate(run, &trace, &folder)).unwrap();
    let (_never_sends, never) = std::sync::mpsc::channel::<()>();
    never.recv_timeout(REAL_TIME_MAX).unwrap_err();
    exit(Err("time passes: the run is stuck".to_owned()));
}

fn simulate(Run { seed, bug, .. }: Run, trace: &Trace, folder: &Path) {
    entropy::seed_this_thread(seed);
    bug.into_iter().for_each(KnownBug::put_back);
    let director = Director::new(run::world_of(seed, bug, trace.clone(), folder.to_owned()));
    let result = director.run(run::run(&director));
    trace.counters().iter().for_each(|(name, count)| println!("count: {count} {name}"));
    let millis = director.now() - director.world().skipped_millis;
    println!("count: {} simulated seconds", millis / 1000);
    exit(result.map(|()| trace.hash()).map_err(|violation| violation.to_string()));
}

/// Prints the result, and ends the process without closing the nodes.
#[expect(clippy::exit, reason = "the process exists for this one run")]
fn exit(result: Result<u64, String>) -> ! {
    match &result {
        Ok(hash) => println!("passed: trace {hash:016x}"),
        Err(why) => println!("failed: {why}"),
    }
    std::process::exit(i32::from(result.is_err()))
}

impl FormatTime for Time {
    fn format_time(&self, writer: &mut Writer<'_>) -> fmt::Result {
        write!(writer, "{:>5}.{:03}", self.now() / 1000, self.now() % 1000)
    }
}
