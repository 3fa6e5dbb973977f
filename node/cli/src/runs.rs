//! `nexus runs`: starts, follows and stops runs of coding agents on any machine.

use std::path::Path;

use nexus_adapter::ClientError;
use nexus_contract::agents::{
    PermissionMode, Phase, Run, RunEvent, RunEventKind, RunStatus, Session,
};
use nexus_contract::coding::{
    AgentMachine, InterruptRequest, PATH_INTERRUPT, PATH_RUNS, PATH_STOP_RUN, RunUpdate,
    SendRequest, StopRequest, Stopped,
};
use nexus_contract::profiles::PROFILE;
use nexus_rt::boxed;

use crate::machine::MachineArgs;
use crate::out::{Out, time_cell};
use crate::{Exit, Failure, access_request};

const AFTER_HELP: &str = "\
A run is one prompt that nexus gave to an agent, and its result. It continues if you press Ctrl-C.

Examples:
  nexus runs                             List current and recent runs
  nexus runs start codex \"run the tests\" --folder /srv/shop
  nexus runs start claude \"fix the tests\" --folder shop --on desk
  nexus runs start --profile critic \"check the cart\"
  nexus runs show run_0a1b2c3d
  nexus runs stop run_0a1b2c3d --on desk
  nexus runs stop 5f0c1d2e               Stop a session's current turn, even in a terminal";

/// The prefix of run ids.
const RUN_ID_PREFIX: &str = "run_";

/// Arguments of `nexus runs`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP, args_conflicts_with_subcommands = true)]
pub struct RunsArgs {
    #[command(subcommand)]
    verb: Option<RunsVerb>,
    #[command(flatten)]
    machine: MachineArgs,
    /// Print the result as JSON
    #[arg(long, global = true)]
    pub json: bool,
}

#[derive(Debug, clap::Subcommand)]
enum RunsVerb {
    /// Start an agent in a new session, and give it a prompt
    Start(StartArgs),
    /// Show the output of a run, and follow it until it ends
    Show(RunArgs),
    /// Stop a run, or the current turn of a session
    Stop(StopArgs),
}

#[derive(Debug, clap::Args)]
struct StartArgs {
    /// claude, codex, cursor, gemini, opencode, copilot, qwen, or a name from `nexus agents add`
    #[arg(required_unless_present = "profile")]
    agent: Option<String>,
    /// The prompt [default: read from standard input]
    text: Vec<String>,
    /// Start this profile instead of an agent; all other words are then the prompt
    #[arg(long, value_name = "NAME")]
    profile: Option<String>,
    /// The folder to work in; with --on, absolute or relative to that machine's home folder
    /// [default: the current folder; with --on, the home folder]
    #[arg(long, value_name = "DIR")]
    folder: Option<String>,
    /// Let the agent read files, but not change them
    #[arg(long, conflicts_with = "full")]
    read_only: bool,
    /// Give the agent full access, without approval prompts
    #[arg(long)]
    full: bool,
    /// Print the run's id, and return without waiting
    #[arg(long, short)]
    detach: bool,
    #[command(flatten)]
    machine: MachineArgs,
}

#[derive(Debug, clap::Args)]
struct StopArgs {
    /// A run from `nexus runs`, or a session from `nexus sessions`
    #[arg(value_name = "RUN|SESSION")]
    what: String,
    /// Also close the agent that has the session open, so that it can be resumed elsewhere
    #[arg(long)]
    close: bool,
    #[command(flatten)]
    machine: MachineArgs,
}

#[derive(Debug, clap::Args)]
struct RunArgs {
    /// The run's id from `nexus runs`, or a prefix of it
    run: String,
    #[command(flatten)]
    machine: MachineArgs,
}

/// Lists the runs, or starts, shows or stops one.
///
/// # Errors
/// If the node is unreachable or refuses the request.
#[boxed]
pub async fn run(args: RunsArgs, out: &mut Out) -> Result<Exit, Failure> {
    match args.verb {
        None => list(&args.machine, out).await,
        Some(RunsVerb::Start(start)) => start_run(start, out).await,
        Some(RunsVerb::Show(run)) => {
            let (id, device) = run.machine.find_run(&run.run).await?;
            follow(&run.machine, &id, &device, out).await
        }
        Some(RunsVerb::Stop(args)) => stop(args, out).await,
    }
}

async fn list(machine: &MachineArgs, out: &mut Out) -> Result<Exit, Failure> {
    let machines = machine.machines().await?;
    if out.is_json() {
        out.value(&machines);
        return Ok(Exit::Done);
    }
    let of = |host: &AgentMachine| {
        let name = host.name.clone();
        host.runs.clone().into_iter().map(move |run| (run, name.clone()))
    };
    let mut runs: Vec<(Run, String)> = machines.iter().flat_map(of).collect();
    runs.sort_by(|(one, _), (other, _)| other.started_at.total_cmp(&one.started_at));
    let row = |(run, machine): (Run, String)| {
        let at = time_cell(nexus_node_format::time::from_seconds(run.started_at));
        let text = nexus_text::truncate(&run.text, 60);
        let agent = run.endpoint.unwrap_or_else(|| run.agent.id().to_owned());
        let status = if run.paused { "paused" } else { run.status.as_str() }.to_owned();
        vec![run.id, agent, machine, status, at, text.replace('\n', " ")]
    };
    if runs.is_empty() {
        out.line("No runs yet.");
        let asked = machines.iter().find(|host| host.is_this || machine.on.is_some());
        if let Some(agent) = asked.and_then(|host| host.agents.iter().find(|it| it.cli.is_some())) {
            let on = machine.on.as_ref().map(|name| format!(" --on {name}")).unwrap_or_default();
            let agent = agent.id.id();
            out.hint(&format!("start one: nexus runs start {agent} \"run the tests\"{on}"));
        }
    } else {
        out.table(
            &["RUN", "AGENT", "MACHINE", "STATE", "STARTED", "PROMPT"],
            runs.into_iter().map(row).collect(),
        );
    }
    crate::agents::warn_unanswered(&machines, out);
    Ok(Exit::Done)
}

async fn start_run(args: StartArgs, out: &mut Out) -> Result<Exit, Failure> {
    let folder = Path::new(args.folder.as_deref().unwrap_or("."));
    // The target machine resolves `~` and relative paths against its home folder.
    let workspace = if args.machine.on.is_some() || folder.starts_with("~") {
        args.folder.clone()
    } else {
        std::path::absolute(folder).ok().map(|folder| folder.display().to_string())
    };
    let (agent, words) = match args.profile {
        Some(name) => {
            (format!("{PROFILE}{name}"), args.agent.into_iter().chain(args.text).collect())
        }
        None => (args.agent.unwrap_or_default(), args.text),
    };
    let request = SendRequest {
        agent,
        text: crate::send::text(words)?,
        workspace,
        device: args.machine.on.clone(),
        permission_mode: match (args.read_only, args.full) {
            (true, _) => PermissionMode::ReadOnly,
            (_, true) => PermissionMode::Full,
            _ => PermissionMode::Edit,
        },
        by: Some(args.machine.by()),
        ..SendRequest::default()
    };
    let run = access_request::send_prompt(&args.machine.local.node()?, &request, out).await?;
    if args.detach {
        if out.is_json() {
            out.value(&run);
        } else {
            out.line(&run.id);
        }
        return Ok(Exit::Done);
    }
    let agent = run.endpoint.as_deref().unwrap_or(run.agent.name());
    out.note(&format!("Started {agent} in {} ({}).", run.workspace, run.id));
    follow(&args.machine, &run.id, args.machine.on.as_deref().unwrap_or_default(), out).await
}

async fn stop(args: StopArgs, out: &mut Out) -> Result<Exit, Failure> {
    let answer = if args.what.starts_with(RUN_ID_PREFIX) && !args.close {
        let (run, device) = args.machine.find_run(&args.what).await?;
        let device = Some(device);
        let by = Some(args.machine.by());
        let request = StopRequest { run, device, by };
        args.machine.local.node()?.post::<_, Stopped>(PATH_STOP_RUN, &request).await?
    } else {
        match (args.machine.find(&args.what).await, request_by_full_id(&args)) {
            (Ok(session), _) => interrupt(&args.machine, &session, args.close).await?,
            (Err(_), Some(request)) => {
                args.machine.local.node()?.post(PATH_INTERRUPT, &request).await?
            }
            (Err(failure), None) => return Err(failure),
        }
    };
    if out.is_json() {
        out.value(&answer);
    } else {
        out.line(if answer.stopped { "stopped" } else { "nothing is running" });
    }
    Ok(Exit::Done)
}

/// Returns the request for `AGENT:ID --on MACHINE`, which needs no permission to list sessions.
fn request_by_full_id(args: &StopArgs) -> Option<InterruptRequest> {
    let (agent, id) = args.what.split_once(':')?;
    let device = Some(args.machine.on.clone()?);
    let by = Some(args.machine.by());
    let agent = agent.parse().ok()?;
    let session_id = id.to_owned();
    Some(InterruptRequest { agent, session_id, close: args.close, device, by })
}

/// Stops a session's current turn.
pub(super) async fn interrupt(
    machine: &MachineArgs,
    session: &Session,
    close: bool,
) -> Result<Stopped, Failure> {
    let agent = session.agent;
    let session_id = session.id.clone();
    let by = Some(machine.by());
    let device = session.device.clone();
    let request = InterruptRequest { agent, session_id, close, device, by };
    Ok(machine.local.node()?.post(PATH_INTERRUPT, &request).await?)
}

/// Returns the error for a run that can no longer be followed. The agent may still be working.
fn follow_error(error: ClientError, id: &str) -> Failure {
    let consequence = format!("run `nexus runs show {id}` later to see how far the agent got");
    error.into_api_error_with(&consequence, None).into()
}

/// Prints a run's events until it ends.
async fn follow(
    machine: &MachineArgs,
    id: &str,
    device: &str,
    out: &mut Out,
) -> Result<Exit, Failure> {
    let node = machine.local.node()?;
    let mut printer = MessagePrinter::default();
    let mut after = 0_u64;
    loop {
        let number = after.to_string();
        let query = [("device", device), ("after", number.as_str())];
        let path = machine.path(&format!("{PATH_RUNS}/{id}"), &query);
        let found: RunUpdate = tokio::select! {
            found = node.get(&path) => found.map_err(|error| follow_error(error, id))?,
            _pressed = tokio::signal::ctrl_c() => {
                out.note(&format!(
                    "\nThe run continues. Follow it with `nexus runs show {id}`, or stop it with \
                     `nexus runs stop {id}`."
                ));
                return Ok(Exit::Done);
            }
        };
        let is_over = found.run.ended_at.is_some();
        if !out.is_json() {
            found.events.iter().for_each(|event| printer.show(event, out));
        }
        after = found.events.last().map_or(after, |event| event.seq);
        if !is_over || (after < found.run.seq && !found.events.is_empty()) {
            continue;
        }
        printer.finish(out);
        if out.is_json() {
            out.value(&found.run);
        } else if found.run.error == found.run.status.as_str() {
            out.note(&found.run.error);
        } else if found.run.status != RunStatus::Done {
            out.note(&format!("{}: {}", found.run.status.as_str(), found.run.error));
        } else if let Some(usage) = found.run.usage {
            out.note(&usage.to_string());
        }
        let is_done = found.run.status == RunStatus::Done;
        return Ok(if is_done { Exit::Done } else { Exit::Failed });
    }
}

/// The agent's current message, which is printed line by line.
#[derive(Default)]
struct MessagePrinter {
    text: String,
    printed: usize,
}

impl MessagePrinter {
    fn show(&mut self, event: &RunEvent, out: &mut Out) {
        match event.kind {
            RunEventKind::Text if event.partial => {
                self.text.push_str(&event.text);
                self.print(false, out);
            }
            RunEventKind::Text => {
                // The start of the message may already have been streamed.
                if !event.text.starts_with(self.text.get(..self.printed).unwrap_or_default()) {
                    self.printed = 0;
                }
                self.text.clone_from(&event.text);
                self.finish(out);
            }
            RunEventKind::Tool if event.phase != Some(Phase::Completed) => {
                self.finish(out);
                out.note(&format!("  {}", event.text));
            }
            RunEventKind::Tool
            | RunEventKind::Started
            | RunEventKind::Done
            | RunEventKind::Error => {}
        }
    }

    fn print(&mut self, with_rest: bool, out: &mut Out) {
        let new = self.text.get(self.printed..).unwrap_or_default();
        let end = if with_rest { Some(new.len()) } else { new.rfind('\n') };
        let Some(lines) = end.and_then(|end| new.get(..end)) else { return };
        if !lines.is_empty() || !with_rest {
            lines.split('\n').for_each(|line| out.line(line));
        }
        self.printed = self.printed.saturating_add(lines.len());
        if !with_rest {
            self.printed = self.printed.saturating_add(1);
        }
    }

    /// Prints what is left of the present message.
    fn finish(&mut self, out: &mut Out) {
        self.print(true, out);
        *self = Self::default();
    }
}
