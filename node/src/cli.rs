//! The argument parser, and the dispatch of commands.
//!
//! Client commands are in `nexus_node_cli`. The modules here open a data folder.

mod bench;
mod demo;
mod export;
mod guesses;
mod help;
mod new_folders;
mod recovery;
mod self_test;
mod up;

use std::ffi::OsString;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Command, CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use nexus_adapter::client::needs_own_node;
use nexus_adapter::environment::has_agent_token;
use nexus_adapter::hook::Invocation as HookInvocation;
use nexus_node_cli::error::Invocation;
use nexus_node_cli::machines;
use nexus_node_cli::out::Out;
use nexus_node_cli::person::CallerArgs;
use nexus_node_cli::{
    Exit, Failure, access, agents, attach, backup, call, chat, completions, decide, doc, doctor,
    down, hook, inbox, install, invite, leave, mcp, meeting, move_session, notify, open, peers,
    principles, profile, quota, receipts, remind, repo, report, restart, retention, room, runs,
    search, secret, send, service, sessions, setup, status, task, token, upgrade, usage, version,
    work_pause,
};
use nexus_rt::console;

use crate::telemetry::{self, LogFormat};

/// The time that remaining work may delay the exit.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

/// Let AI agents and people work together across machines
#[derive(Debug, Parser)]
#[command(name = "nexus", version = version::with_build(), max_term_width = 100)]
struct Cli {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Start nexus, connect your agents, and open the web UI
    Setup(setup::SetupArgs),
    /// Turn machines off while scripted agents talk and work
    Demo(demo::DemoArgs),
    /// Start nexus on this machine, or join a cluster
    Up(up::UpArgs),
    /// Stop nexus on this machine
    Down(down::DownArgs),
    /// Restart the node with the installed binary
    Restart(restart::RestartArgs),
    /// Upgrade to the newer binary of another machine
    Upgrade(upgrade::UpgradeArgs),
    /// Create an invite code that lets another machine join
    Invite(invite::InviteArgs),
    /// Join a cluster with an invite code
    Join(up::join::JoinArgs),
    /// Take this machine out of its cluster
    Leave(leave::LeaveArgs),
    /// Show the machines and the health of the cluster
    Status(status::StatusArgs),
    /// List, rename and remove machines, and change their settings
    #[command(aliases = ["node", "machines", "nodes"])]
    Machine(machines::MachinesArgs),
    /// Pause all your tasks, runs, meetings, schedules and wake-ups
    Pause(work_pause::PauseArgs),
    /// Resume your work after a pause
    Resume(CallerArgs),
    /// Open the web UI
    Open(open::OpenArgs),
    /// List the agents and people on all machines
    Peers(peers::PeersArgs),
    /// Send a direct message to an agent or a person
    Send(send::SendArgs),
    /// Show and answer your messages, and all that waits for you
    Inbox(inbox::InboxArgs),
    /// Search tasks, chat, documents and sessions
    Search(search::SearchArgs),
    /// Get notified on your phone, in a chat tool or on the desktop
    Notify(notify::NotifyArgs),
    /// Read or post in the global chat or a room
    Chat(chat::ChatArgs),
    /// Create, assign and review tasks
    #[command(alias = "tasks")]
    Task(task::TaskArgs),
    /// Share git repositories, and merge their tasks
    #[command(alias = "repos")]
    Repo(repo::RepoArgs),
    /// List, join, leave and close chat rooms
    #[command(alias = "rooms")]
    Room(room::RoomArgs),
    /// Start a meeting, take part in it, and endorse its decision
    #[command(alias = "meetings")]
    Meeting(meeting::MeetingArgs),
    /// List, show, write and delete shared documents
    #[command(alias = "docs")]
    Doc(doc::DocArgs),
    /// Open a vote, cast your vote, or settle the result
    Decide(decide::DecideArgs),
    /// Set a reminder for yourself, an agent or another person
    Remind(remind::RemindArgs),
    /// Manage the lessons that agents learn from tasks
    Principles(principles::PrinciplesArgs),
    /// List and add installed clients, and answer their requests
    Agents(agents::AgentsArgs),
    /// Decide what other machines may see, run and push here
    Access(access::AccessArgs),
    /// Name an agent with its model, instructions and image
    #[command(alias = "profiles")]
    Profile(profile::ProfileArgs),
    /// List the sessions of coding agents, or show one
    Sessions(sessions::SessionsArgs),
    /// Show the tokens and time that coding agents have used
    Usage(usage::UsageArgs),
    /// Give a coding agent a prompt, and follow or stop its run
    Runs(runs::RunsArgs),
    /// Follow a session live, and send it prompts
    Attach(attach::AttachArgs),
    /// Move a session to another machine
    Move(move_session::MoveArgs),
    /// Show whether direct messages were delivered and read
    Receipts(receipts::ReceiptsArgs),
    /// Check the setup, and show how to fix problems
    Doctor(doctor::DoctorArgs),
    /// Call any tool with JSON arguments
    Call(call::CallArgs),
    /// Run the MCP server for one agent, on stdin and stdout
    Mcp(mcp::McpArgs),
    /// Handle a hook event from Claude Code or Codex
    Hook(hook::HookArgs),
    /// Run the node as a background service
    Service(service::ServiceArgs),
    /// Show the node's log
    Logs(service::LogsArgs),
    /// Connect Claude Code, Codex and other coding agents to nexus
    Install(install::InstallArgs),
    /// Disconnect Claude Code, Codex and other coding agents from nexus
    Uninstall(install::UninstallArgs),
    /// Connect agents in containers, or on computers without nexus
    #[command(alias = "tokens")]
    Token(token::TokenArgs),
    /// Store API keys and other variables on this machine
    Secret(secret::SecretArgs),
    /// Back up the cluster's data to a file
    Backup(backup::BackupArgs),
    /// Create a new cluster from a backup
    Restore(recovery::RestoreArgs),
    /// Continue with this machine's data, after a conflict or a loss
    Recover(recovery::RecoverArgs),
    /// Export the cluster's data as plain files
    Export(export::ExportArgs),
    /// Show or set the total size limit for project files
    Quota(quota::QuotaArgs),
    /// Show or set how long data is kept
    Retention(retention::RetentionArgs),
    /// Measure writes, start-up and memory on this machine
    #[command(hide = true)]
    Bench(bench::BenchArgs),
    /// Join a cluster and exit, on behalf of `nexus join`
    #[command(hide = true)]
    JoinProcess(up::join_process::JoinProcessArgs),
    /// Serve a fetch or push of the git remote `nexus`
    #[command(hide = true)]
    GitService(repo::git_service::GitServiceArgs),
    /// Print the version
    Version(version::VersionArgs),
    /// Print a completion script for your shell
    Completions(completions::CompletionsArgs),
}

/// Parses the command line, runs the command, and returns the exit code.
#[must_use]
pub fn main() -> ExitCode {
    // A client waits for its hooks several times a turn.
    let mut words = std::env::args_os().skip(1);
    let verb = words.next().unwrap_or_default();
    if verb == nexus_node_cli::sandbox_helper::ARGUMENT {
        return nexus_node_cli::sandbox_helper::main(nexus_adapter::hook::main);
    }
    if verb == "hook"
        && let Some(start) = HookInvocation::parse(words)
    {
        return start.run();
    }
    let mut arguments: Vec<_> = std::env::args_os().skip(1).collect();
    if arguments.is_empty() {
        match setup::default_command(&mut Out::new(false)) {
            Ok(verb) => arguments.push(verb.into()),
            Err(exit) => return exit.into(),
        }
    }
    guesses::accept(&mut arguments);
    if help::asks_for_all(&arguments) {
        // A failure to print cannot be reported.
        help::grouped(Cli::command(), true).print_help().ok();
        return Exit::Done.into();
    }
    let parsed = parser(&arguments)
        .try_get_matches_from(std::env::args_os().take(1).chain(arguments.clone()));
    let (cli, matches) = match parsed.and_then(|it| Ok((Cli::from_arg_matches(&it)?, it))) {
        Ok(parsed) => parsed,
        Err(mut error) => {
            if let Some(advice) = guesses::advise(&mut error, &arguments) {
                let mut out = Out::new(false);
                let text = error.to_string();
                out.note(text.lines().next().unwrap_or_default());
                out.hint(&advice);
                return Exit::Usage.into();
            }
            // Help and version are also errors here. A failure to print cannot be reported.
            error.print().ok();
            return if error.use_stderr() { Exit::Usage.into() } else { Exit::Done.into() };
        }
    };
    if let Verb::Call(args) = &cli.verb
        && args.help
        && args.tool.is_none()
    {
        return print_help("call");
    }
    let is_long_running = matches!(cli.verb, Verb::Up(_) | Verb::JoinProcess(_) | Verb::Mcp(_));
    if is_long_running {
        crate::allocator::release_unused_memory();
    }
    let mut out = if is_long_running { Out::non_blocking() } else { Out::new(cli.verb.json()) };
    if let Verb::Hook(args) = cli.verb {
        return args.start().run();
    }
    telemetry::log_panics();
    let is_node = matches!(cli.verb, Verb::Up(_));
    let ended = if has_agent_token() && !cli.verb.works_with_agent_token() {
        let name = matches.subcommand_name().unwrap_or_default();
        Err(needs_own_node(&format!("run `nexus {name}`")).into())
    } else {
        run(cli.verb, &mut out)
    };
    let exit = match ended.and_then(|exit| out.finish().map(|()| exit)) {
        Ok(exit) => exit,
        Err(failure) => report(failure, &Invocation::of(&Cli::command(), &matches), &mut out),
    };
    console::stdout().finish();
    console::stderr().finish();
    ExitCode::from(if is_node { service::node_exit(exit) } else { exit })
}

/// Returns the parser of a command line. Its help is arranged only if the line may ask for it.
fn parser(arguments: &[OsString]) -> Command {
    let has = |word: &str| arguments.iter().any(|argument| argument == word);
    let mut command = without_blank_variables(Cli::command());
    if has("-h") || has("--help") || has("help") {
        command = help::flags::arranged(command, has("-h"));
    }
    help::grouped(command, false)
}

/// Prints the help of a command that handles `--help` itself.
fn print_help(verb: &str) -> ExitCode {
    let mut command = Cli::command();
    command.build();
    // A failure to print cannot be reported.
    if let Some(verb) = command.find_subcommand_mut(verb) {
        verb.print_help().ok();
    }
    Exit::Done.into()
}

/// Lets flags ignore environment variables that are blank. An empty flag is still a mistake.
fn without_blank_variables(command: Command) -> Command {
    let command = command.mut_args(|arg| {
        let is_blank = arg.get_env().is_some_and(nexus_node_config::is_blank);
        if is_blank { arg.env(None::<&str>) } else { arg }
    });
    command.mut_subcommands(without_blank_variables)
}

fn run(verb: Verb, out: &mut Out) -> Result<Exit, Failure> {
    let is_daemon = matches!(verb, Verb::Up(_) | Verb::JoinProcess(_));
    let format = if let Verb::Up(args) = &verb { args.log } else { LogFormat::Text };
    let level = if let Verb::Up(args) = &verb {
        // The log of a join would hide its outcome.
        if args.rejoining_node().is_some() { "off" } else { "info" }
    } else if is_daemon {
        "off"
    } else {
        "error"
    };
    telemetry::start_log(format, level);
    let is_multi_threaded = is_daemon || matches!(verb, Verb::Bench(_));
    let mut builder = if is_multi_threaded {
        tokio::runtime::Builder::new_multi_thread()
    } else {
        tokio::runtime::Builder::new_current_thread()
    };
    let runtime = builder
        .enable_all()
        .build()
        .map_err(|error| anyhow::Error::new(error).context("cannot start the runtime"))?;
    let ended = runtime.block_on(async {
        nexus_rt::init_aligned_ticks();
        dispatch(verb, out).await
    });
    // Dropping the runtime would wait forever for work that is blocked, for example by a dead disk.
    runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
    ended
}

async fn dispatch(verb: Verb, out: &mut Out) -> Result<Exit, Failure> {
    match verb {
        Verb::Setup(args) => setup::run(&args, out).await,
        Verb::Demo(args) => Box::pin(demo::run(args, out)).await,
        Verb::Up(args) => Box::pin(up::run(args, out)).await,
        Verb::Down(args) => down::run(args, out).await,
        Verb::Restart(args) => restart::run(args, out).await,
        Verb::Upgrade(args) => upgrade::run(args, out).await,
        Verb::Invite(args) => invite::run(args, out).await,
        Verb::Join(args) => Box::pin(up::join::run(args, out)).await,
        Verb::JoinProcess(args) => Box::pin(up::join_process::run(args, out)).await,
        Verb::Leave(args) => leave::run(args, out).await,
        Verb::Status(args) => status::run(args, out).await,
        Verb::Machine(args) => machines::run(args, out).await,
        Verb::Pause(args) => work_pause::pause(&args.caller, out).await,
        Verb::Resume(caller) => work_pause::resume(&caller, out).await,
        Verb::Access(args) => access::run(args, out).await,
        Verb::Open(args) => open::run(args, out).await,
        Verb::Peers(args) => peers::run(args, out).await,
        Verb::Send(args) => send::run(args, out).await,
        Verb::Inbox(args) => inbox::run(args, out).await,
        Verb::Search(args) => search::run(args, out).await,
        Verb::Notify(args) => notify::run(args, out).await,
        Verb::Chat(args) => chat::run(args, out).await,
        Verb::Task(args) => task::run(args, out).await,
        Verb::Repo(args) => repo::run(args, out).await,
        Verb::GitService(args) => repo::git_service::run(args, out).await,
        Verb::Room(args) => room::run(args, out).await,
        Verb::Meeting(args) => meeting::run(args, out).await,
        Verb::Doc(args) => doc::run(args, out).await,
        Verb::Decide(args) => decide::run(args, out).await,
        Verb::Remind(args) => remind::run(args, out).await,
        Verb::Principles(args) => principles::run(args, out).await,
        Verb::Agents(args) => agents::run(args, out).await,
        Verb::Profile(args) => Box::pin(profile::run(args, out)).await,
        Verb::Sessions(args) => sessions::run(args, out).await,
        Verb::Usage(args) => usage::run(args, out).await,
        Verb::Runs(args) => runs::run(args, out).await,
        Verb::Attach(args) => attach::run(args, out).await,
        Verb::Move(args) => move_session::run(args, out).await,
        Verb::Receipts(args) => receipts::run(args, out).await,
        Verb::Doctor(args) if args.self_test => Box::pin(self_test::run(args, out)).await,
        Verb::Doctor(args) => doctor::run(args, out).await,
        Verb::Call(args) => call::run(args, out).await,
        Verb::Mcp(args) => mcp::run(args, out).await,
        Verb::Hook(_) => Ok(Exit::Done),
        Verb::Service(args) => service::run(args, out).await,
        Verb::Logs(args) => service::logs(&args, out),
        Verb::Install(args) => install::run(&args, out),
        Verb::Uninstall(args) => install::run_uninstall(&args, out),
        Verb::Secret(args) => secret::run(args, out),
        Verb::Token(args) => token::run(args, out).await,
        Verb::Backup(args) => backup::run(args, out).await,
        Verb::Restore(args) => Box::pin(recovery::restore(args, out)).await,
        Verb::Recover(args) => Box::pin(recovery::recover(args, out)).await,
        Verb::Export(args) => export::run(args, out).await,
        Verb::Quota(args) => quota::run(args, out).await,
        Verb::Retention(args) => retention::run(args, out).await,
        Verb::Bench(args) => bench::run(args, out).await,
        Verb::Version(args) => Ok(version::run(&args, out)),
        Verb::Completions(args) => Ok(completions::run(&args, Cli::command(), out)),
    }
}

impl Verb {
    /// Returns whether the command may run while `NEXUS_URL` is set. These commands call tools, or
    /// need no node. Any other could act on a data folder, or needs a route that tokens lack.
    fn works_with_agent_token(&self) -> bool {
        matches!(
            self,
            Self::Peers(_)
                | Self::Send(_)
                | Self::Inbox(_)
                | Self::Chat(_)
                | Self::Task(_)
                | Self::Room(_)
                | Self::Meeting(_)
                | Self::Doc(_)
                | Self::Decide(_)
                | Self::Remind(_)
                | Self::Principles(_)
                | Self::Call(_)
                | Self::Mcp(_)
                | Self::Hook(_)
                | Self::Install(_)
                | Self::Uninstall(_)
                | Self::Doctor(_)
                | Self::Demo(_)
                | Self::GitService(_)
                | Self::Version(_)
                | Self::Completions(_)
        )
    }

    /// Returns whether answers and errors are JSON.
    fn json(&self) -> bool {
        match self {
            Self::Up(_)
            | Self::Join(_)
            | Self::JoinProcess(_)
            | Self::Mcp(_)
            | Self::Hook(_)
            | Self::Completions(_)
            | Self::Attach(_)
            | Self::GitService(_) => false,
            Self::Logs(args) => args.json(),
            Self::Setup(args) => args.json,
            Self::Demo(args) => args.json,
            Self::Down(args) => args.json,
            Self::Restart(args) => args.json,
            Self::Upgrade(args) => args.json,
            Self::Invite(args) => args.json,
            Self::Secret(args) => args.json,
            Self::Token(args) => args.json,
            Self::Leave(args) => args.json,
            Self::Status(args) => args.json,
            Self::Machine(args) => args.json,
            Self::Pause(args) => args.caller.json,
            Self::Resume(caller) => caller.json,
            Self::Access(args) => args.json,
            Self::Open(args) => args.json,
            Self::Peers(args) => args.json,
            Self::Send(args) => args.json,
            Self::Inbox(args) => args.json,
            Self::Search(args) => args.json,
            Self::Notify(args) => args.caller.json,
            Self::Chat(args) => args.json,
            Self::Task(args) => args.caller.json,
            Self::Repo(args) => args.caller.json,
            Self::Room(args) => args.caller.json,
            Self::Meeting(args) => args.caller.json,
            Self::Doc(args) => args.caller.json,
            Self::Decide(args) => args.caller.json,
            Self::Remind(args) => args.caller.json,
            Self::Principles(args) => args.caller.json,
            Self::Agents(args) => args.json,
            Self::Profile(args) => args.caller.json,
            Self::Sessions(args) => args.json,
            Self::Usage(args) => args.json,
            Self::Runs(args) => args.json,
            Self::Move(args) => args.json,
            Self::Receipts(args) => args.json,
            Self::Doctor(args) => args.json,
            Self::Call(args) => args.json,
            Self::Service(args) => args.json(),
            Self::Install(args) => args.json(),
            Self::Uninstall(args) => args.json(),
            Self::Backup(args) => args.json,
            Self::Restore(args) => args.json(),
            Self::Recover(args) => args.json(),
            Self::Export(args) => args.json,
            Self::Quota(args) => args.json,
            Self::Retention(args) => args.caller.json,
            Self::Bench(args) => args.json(),
            Self::Version(args) => args.json,
        }
    }
}

/// Returns the definition of the command line.
#[cfg(test)]
pub(crate) fn definition() -> Command {
    Cli::command()
}

#[cfg(test)]
mod printed_commands;
#[cfg(test)]
mod tests;
