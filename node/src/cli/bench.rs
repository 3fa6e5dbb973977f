//! `nexus bench`: measures the performance of nodes on this machine.

use std::fmt::Display;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context as _;
use nexus_node_cli::out::Out;
use nexus_node_cli::{Exit, Failure, LocalArgs};
use nexus_node_config::value;
use nexus_ops::bench::{
    self, Amounts, FailoverOptions, FileOptions, Options, Placement, Program, ScaleOptions,
    ToolCalls, WakeOptions,
};
use tokio::signal::unix::{SignalKind, signal};

const AFTER_HELP: &str = "\
Runs three temporary nodes on loopback, as separate processes that flush to disk as usual. Each
client sends its next write when the last one is done. The nodes' folders are removed afterwards.

The clients call the nodes over HTTP, and share the processor with them. To compare nexus with etcd,
use ops/benchmark in the source repository.

With --tools, this machine's running node is also called over HTTP, and keeps the test messages. Set
\"rateLimit\": 0 in its settings first, or it refuses most calls.

Examples:
  nexus bench
  nexus bench --clients 64 --rounds 1 --messages 0
  nexus bench --clients \"\" --messages 100000 --idle 60    only start-up and memory
  nexus bench scale                                       reads on a full and a near-empty node
  nexus bench file                                        a large file during a chat
  nexus bench wake --idle 0                               hooks, and waking agents
  nexus bench failover                                    leader failures, and idle nodes";

const SCALE_AFTER_HELP: &str = "\
Runs two nodes on loopback: a near-empty one with one page of each list, and a full one with 100,000
messages, 1,000 meetings, 10,000 tasks and 1,000 projects. Each call goes to both in turn. The
report shows each call's latency, whether it meets the target, and the full node's memory use.

Examples:
  nexus bench scale --strict
  nexus bench scale --idle 5 --rounds 1 --messages 10000";

/// Arguments of `nexus bench`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP, args_conflicts_with_subcommands = true)]
pub(crate) struct BenchArgs {
    #[command(subcommand)]
    benchmark: Option<Benchmark>,
    /// Numbers of concurrent clients, each measured in turn
    #[arg(long, value_name = "N,N", value_delimiter = ',', default_value = "1,64,256")]
    clients: Vec<String>,
    /// Also measure with the clients spread over all three nodes
    #[arg(long)]
    spread: bool,
    /// Repetitions of each measurement
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = value::count,
          allow_negative_numbers = true)]
    rounds: usize,
    /// Duration of each measurement, in seconds
    #[arg(long, value_name = "S", default_value_t = 5, value_parser = value::whole_number,
          allow_negative_numbers = true)]
    seconds: u64,
    /// Messages on the node whose start-up is measured (0 skips it)
    #[arg(long, value_name = "N", default_value_t = 100_000, value_parser = value::whole_number,
          allow_negative_numbers = true)]
    messages: u64,
    /// Idle time before that node's memory is measured, in seconds
    #[arg(long, value_name = "S", default_value_t = 60, value_parser = value::whole_number,
          allow_negative_numbers = true)]
    idle: u64,
    /// Folder for the nodes' data, on the disk to measure [default: the working directory]
    #[arg(long, value_name = "DIR")]
    folder: Option<PathBuf>,
    /// Also call the tools of the running node
    #[arg(long)]
    tools: bool,
    #[command(flatten)]
    local: LocalArgs,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

/// The options of all benchmarks that have targets.
#[derive(Debug, clap::Args)]
struct TargetArgs {
    /// Folder for the nodes' data [default: the working directory]
    #[arg(long, value_name = "DIR")]
    folder: Option<PathBuf>,
    /// Exit with code 1 if a target is missed
    #[arg(long)]
    strict: bool,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

impl TargetArgs {
    /// Prints a report, and returns the exit code.
    fn show<T>(&self, report: &T, meets_targets: bool, out: &mut Out) -> Exit
    where
        T: serde::Serialize + Display,
    {
        show(report, out);
        if self.strict && !meets_targets { Exit::Failed } else { Exit::Done }
    }
}

/// The benchmarks other than write throughput.
#[derive(Debug, clap::Subcommand)]
enum Benchmark {
    /// Measure reads on a full and a near-empty node
    Scale(ScaleArgs),
    /// Measure how fast a large file is sent and fetched, and how much that slows a chat
    File(FileArgs),
    /// Measure hooks, how soon a message wakes an agent, and what idle agents cost
    Wake(WakeArgs),
    /// Measure how long writes pause when the leader fails, and what idle nodes use
    Failover(FailoverArgs),
}

impl BenchArgs {
    /// Returns whether the answer is JSON.
    pub(crate) fn json(&self) -> bool {
        self.targets().map_or(self.json, |targets| targets.json)
    }

    fn folder(&self) -> Option<&PathBuf> {
        self.targets().map_or(&self.folder, |targets| &targets.folder).as_ref()
    }

    fn targets(&self) -> Option<&TargetArgs> {
        Some(match self.benchmark.as_ref()? {
            Benchmark::Scale(args) => &args.targets,
            Benchmark::File(args) => &args.targets,
            Benchmark::Wake(args) => &args.targets,
            Benchmark::Failover(args) => &args.targets,
        })
    }
}

/// Measures and reports. Ctrl-C or SIGTERM stops the nodes and removes their folders.
pub(crate) async fn run(args: BenchArgs, out: &mut Out) -> Result<Exit, Failure> {
    let parent = folder(args.folder())?;
    // Each client has a connection. If the limit stays too low, connecting reports that.
    nexus_rt::platform::raise_open_file_limit().ok();
    let mut terminate = signal(SignalKind::terminate()).context("cannot handle SIGTERM")?;
    tokio::select! {
        // A terminal interrupts the nodes too, which must not count as their failure.
        biased;
        _ = tokio::signal::ctrl_c() => {}
        _ = terminate.recv() => {}
        ended = measure(args, out) => return ended,
    }
    bench::remove_data(&parent).await?;
    Err(anyhow::anyhow!("interrupted: the benchmark's nodes were removed").into())
}

async fn measure(args: BenchArgs, out: &mut Out) -> Result<Exit, Failure> {
    if let Some(notice) = nexus_rt::QUICK_BUILD_NOTICE {
        out.warning(&format!("this measures the slower {notice}"));
    }
    out.note("This takes a minute or more. Other load on this machine distorts the results.");
    match args.benchmark {
        Some(Benchmark::Scale(args)) => return scale(args, out).await,
        Some(Benchmark::File(args)) => return file(args, out).await,
        Some(Benchmark::Wake(args)) => return wake(args, out).await,
        Some(Benchmark::Failover(args)) => return failover(args, out).await,
        None => {}
    }
    let options = options(&args, out)?;
    let report = bench::run(options).await?;
    show(&report, out);
    Ok(Exit::Done)
}

fn options(args: &BenchArgs, out: &mut Out) -> Result<Options, Failure> {
    let mut clients = Vec::new();
    for text in args.clients.iter().filter(|text| !text.trim().is_empty()) {
        let number = text.trim().parse().ok().filter(|number| *number > 0);
        clients.push(number.ok_or_else(|| {
            Failure::Usage(format!(
                "--clients: {text:?} is not a number above 0: use a list such as 1,64,256"
            ))
        })?);
    }
    let mut options = Options::new(folder(args.folder.as_ref())?, program("up")?);
    options.clients = clients;
    if args.spread {
        options.places.push(Placement::Spread);
    }
    options.rounds = within("--rounds", args.rounds, 1..=usize::MAX, out);
    options.run = Duration::from_secs(within("--seconds", args.seconds, 1..=u64::MAX, out));
    options.messages = args.messages;
    options.idle = Duration::from_secs(args.idle);
    if args.tools {
        let endpoint = args.local.source()?.resolve().map_err(anyhow::Error::new)?;
        let token = endpoint.token.unwrap_or_default();
        options.tools = Some(ToolCalls { url: endpoint.url, token });
    }
    Ok(options)
}

/// Returns the nearest value that a flag allows, with a warning if that is not the given one.
fn within<T: Copy + Ord + Display>(
    flag: &str,
    given: T,
    range: RangeInclusive<T>,
    out: &mut Out,
) -> T {
    let used = given.clamp(*range.start(), *range.end());
    if used != given {
        out.warning(&format!("{flag} {given} is out of range, so {used} is used"));
    }
    used
}

fn folder(given: Option<&PathBuf>) -> anyhow::Result<PathBuf> {
    match given {
        Some(folder) => Ok(folder.clone()),
        None => std::env::current_dir().context("the working directory does not exist"),
    }
}

/// Returns the command line that runs a command of this binary.
fn program(verb: &str) -> anyhow::Result<Program> {
    let path = std::env::current_exe().context("cannot find the nexus binary")?;
    let arguments = vec![verb.to_owned()];
    Ok(Program { path, arguments, group: None, environment: Vec::new(), timing: None })
}

/// Returns the command line with which Claude Code runs its hooks.
fn hook() -> anyhow::Result<Program> {
    let nexus = program("hook")?;
    let claude = "claude".to_owned();
    Ok(match nexus_vendors::install::hook_binary(&nexus.path) {
        Some(path) => Program { path, arguments: vec![claude], ..nexus },
        None => Program { arguments: [nexus.arguments, vec![claude]].concat(), ..nexus },
    })
}

/// Arguments of `nexus bench scale`.
#[derive(Debug, clap::Args)]
#[command(after_help = SCALE_AFTER_HELP)]
pub(crate) struct ScaleArgs {
    /// Messages on the full node
    #[arg(long, value_name = "N", default_value_t = Amounts::FULL.messages,
          value_parser = value::whole_number, allow_negative_numbers = true)]
    messages: u64,
    /// Messages on the near-empty node
    #[arg(long, value_name = "N", default_value_t = Amounts::PAGE.messages,
          value_parser = value::whole_number, allow_negative_numbers = true)]
    baseline_messages: u64,
    /// Use two clusters of three nodes instead of two single nodes
    #[arg(long)]
    three: bool,
    /// Number of rounds through all calls
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = value::count,
          allow_negative_numbers = true)]
    rounds: usize,
    /// Repetitions of each call in a round
    #[arg(long, value_name = "N", default_value_t = 40, value_parser = value::count,
          allow_negative_numbers = true)]
    calls: usize,
    /// Idle time before the calls, in seconds
    #[arg(long, value_name = "S", default_value_t = 60, value_parser = value::whole_number,
          allow_negative_numbers = true)]
    idle: u64,
    #[command(flatten)]
    targets: TargetArgs,
}

async fn scale(args: ScaleArgs, out: &mut Out) -> Result<Exit, Failure> {
    let options = ScaleOptions {
        folder: folder(args.targets.folder.as_ref())?,
        up: program("up")?,
        nodes: if args.three { 3 } else { 1 },
        near_empty: Amounts { messages: args.baseline_messages, ..Amounts::PAGE },
        full: Amounts { messages: args.messages, ..Amounts::FULL },
        rounds: within("--rounds", args.rounds, 1..=usize::MAX, out),
        calls: within("--calls", args.calls, 1..=usize::MAX, out),
        idle: Duration::from_secs(args.idle),
        progress: |text| Out::new(false).note(text),
    };
    let report = bench::run_scale(&options).await?;
    Ok(args.targets.show(&report, report.meets_targets(), out))
}

/// Arguments of `nexus bench file`.
#[derive(Debug, clap::Args)]
pub(crate) struct FileArgs {
    /// Size of the file, in MiB
    #[arg(long, value_name = "MIB", default_value_t = 256, value_parser = value::count,
          allow_negative_numbers = true)]
    mib: usize,
    /// Use three nodes instead of one
    #[arg(long)]
    three: bool,
    /// Duration of the baseline chat without a file, in seconds
    #[arg(long, value_name = "S", default_value_t = 10, value_parser = value::whole_number,
          allow_negative_numbers = true)]
    seconds: u64,
    #[command(flatten)]
    targets: TargetArgs,
}

async fn file(args: FileArgs, out: &mut Out) -> Result<Exit, Failure> {
    let options = FileOptions {
        folder: folder(args.targets.folder.as_ref())?,
        up: program("up")?,
        nodes: if args.three { 3 } else { 1 },
        bytes: within("--mib", args.mib, 1..=256, out) << 20,
        quiet: Duration::from_secs(within("--seconds", args.seconds, 1..=u64::MAX, out)),
        progress: |text| Out::new(false).note(text),
    };
    let report = bench::run_file(&options).await?;
    Ok(args.targets.show(&report, report.meets_targets(), out))
}

/// Arguments of `nexus bench wake`.
#[derive(Debug, clap::Args)]
pub(crate) struct WakeArgs {
    /// Repetitions of each measurement
    #[arg(long, value_name = "N", default_value_t = 500, value_parser = value::count,
          allow_negative_numbers = true)]
    rounds: usize,
    /// Time to measure 50 idle agents, in seconds (0 skips it)
    #[arg(long, value_name = "S", default_value_t = 600, value_parser = value::whole_number,
          allow_negative_numbers = true)]
    idle: u64,
    #[command(flatten)]
    targets: TargetArgs,
}

async fn wake(args: WakeArgs, out: &mut Out) -> Result<Exit, Failure> {
    let options = WakeOptions {
        folder: folder(args.targets.folder.as_ref())?,
        up: program("up")?,
        hook: hook()?,
        rounds: within("--rounds", args.rounds, 1..=usize::MAX, out),
        idle: Duration::from_secs(args.idle),
        progress: |text| Out::new(false).note(text),
    };
    let report = bench::run_wake(&options).await?;
    Ok(args.targets.show(&report, report.meets_targets(), out))
}

/// Arguments of `nexus bench failover`.
#[derive(Debug, clap::Args)]
pub(crate) struct FailoverArgs {
    /// Number of times to kill the leader
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = value::whole_number,
          allow_negative_numbers = true)]
    kills: u64,
    /// Number of times to stop the leader cleanly
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = value::whole_number,
          allow_negative_numbers = true)]
    stops: u64,
    /// Number of times to suspend and resume a follower
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = value::whole_number,
          allow_negative_numbers = true)]
    sleeps: u64,
    /// Time to measure the idle nodes, in seconds (0 skips it)
    #[arg(long, value_name = "S", default_value_t = 60, value_parser = value::whole_number,
          allow_negative_numbers = true)]
    idle: u64,
    #[command(flatten)]
    targets: TargetArgs,
}

async fn failover(args: FailoverArgs, out: &mut Out) -> Result<Exit, Failure> {
    let options = FailoverOptions {
        folder: folder(args.targets.folder.as_ref())?,
        up: program("up")?,
        kills: usize::try_from(args.kills).unwrap_or(usize::MAX),
        stops: usize::try_from(args.stops).unwrap_or(usize::MAX),
        sleeps: usize::try_from(args.sleeps).unwrap_or(usize::MAX),
        idle: Duration::from_secs(args.idle),
        progress: |text| Out::new(false).note(text),
    };
    let report = bench::run_failover(&options).await?;
    Ok(args.targets.show(&report, report.meets_targets(), out))
}

fn show<T: serde::Serialize + Display>(report: &T, out: &mut Out) {
    if out.is_json() {
        out.value(report);
    } else {
        out.line(report.to_string().trim_end());
    }
}
