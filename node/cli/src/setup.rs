//! `nexus setup`: starts the node, connects the agents, checks the result, and opens the web UI.
//!
//! Each step first looks at what is there, so the command is safe to repeat. It runs `nexus
//! service`, `up`, `doctor` and `open` as child processes: `up --detach` restarts its own command
//! line, and their output must stay out of the JSON report.

mod agents;
mod handover;

use std::path::Path;
use std::process::{Command, Output, Stdio};

use anyhow::Context as _;
use nexus_adapter::environment::{has_agent_token, is_discover, variable};
use nexus_contract::catalog::ToolSet;
use nexus_node_config::{Folder, value};
use nexus_rt::boxed;
use serde::Serialize;
use serde_json::{Value, json};

use crate::install::without_discover;
use crate::out::Out;
use crate::person::PersonArgs;
use crate::{Exit, Failure, LocalArgs, prompt, service, sleep_script};

const AFTER_HELP: &str = "\
Setup asks before each change, and is safe to repeat. With --yes, it:
  - starts the node as a service, or in the background if there is no service manager
  - with --service, hands a running node to the service, unless work is in progress
  - connects every agent that it finds, with all tools unless you have chosen a tool set
  - lets Claude Code read shared data, send messages and manage tasks without asking
  - opens the web UI, if there is a display and the output is not JSON

Codex asks for approval before some actions, such as ending a meeting.
Answer in its terminal, or in the Inbox of the web UI.

Examples:
  nexus setup
  nexus setup --dry-run                       show what would change
  nexus setup --yes --tools core --no-open    for scripts

To undo the setup, run `nexus uninstall`. Then stop the node with `nexus down`, or with
`nexus service uninstall` if it runs as a service.";

const FIRST_STEPS: &str = "
Try this first:
  1. Go to a clone of one of your projects.
  2. Run `nexus task add \"Fix a typo in the README\" --wait`, and review the result.
  3. Run `nexus open` for the web UI. Agents that you start now can also message each other.
To add another machine of yours, run `nexus invite --mine`.";

const DEMO_HINT: &str = "
To watch a conversation and a failover without an agent or a login, run `nexus demo`.";

/// Arguments of `nexus setup`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct SetupArgs {
    /// Accept the default answer to every question
    #[arg(long, short)]
    yes: bool,
    /// Show the changes that --yes would make, without making them
    #[arg(long)]
    dry_run: bool,
    /// Start the node in the background, not as a service
    #[arg(long)]
    no_service: bool,
    /// With --yes, also restart a running node as the service
    #[arg(long, conflicts_with = "no_service")]
    service: bool,
    /// Only start the node or hand it to the service, for the invite's script
    #[arg(long, hide = true, conflicts_with = "json")]
    node_only: bool,
    /// Do not let agents use tools without asking
    #[arg(long)]
    no_allow_tools: bool,
    /// Do not open the web UI
    #[arg(long)]
    no_open: bool,
    /// Give the agents all tools, or the core set, which uses fewer tokens [default: your earlier
    /// choice, else all]
    #[arg(long, value_name = "SET", value_parser = value::tools)]
    tools: Option<ToolSet>,
    /// Print the script that keeps the network up for the handover before a sleep
    #[arg(long, conflicts_with = "json")]
    sleep_script: bool,
    #[command(flatten)]
    local: LocalArgs,
    /// Print the result as JSON; needs --yes or --dry-run
    #[arg(long)]
    pub json: bool,
}

/// Sets this machine up. Fails with an exit code if a change fails, but not for a finding of the
/// doctor: Codex, for one, always needs its user to trust the hooks afterwards.
///
/// # Errors
/// If nobody can confirm the changes, or the home folder or the data folder cannot be found.
#[boxed]
pub async fn run(args: &SetupArgs, out: &mut Out) -> Result<Exit, Failure> {
    if args.sleep_script {
        out.contents(sleep_script::SCRIPT);
        return Ok(Exit::Done);
    }
    if !args.yes && !args.dry_run && !prompt::is_interactive(out) {
        let text = "setup needs your confirmation, and nothing was changed: run it in a terminal, \
                    or add --yes (--dry-run shows the changes)";
        return Err(Failure::Usage(text.to_owned()));
    }
    let local = without_discover(&args.local);
    let setup = crate::install::prepare(&local, args.tools, out)?;
    let mut wizard = Wizard { args, local, out, reports: Vec::new() };
    let has_node = wizard.start_node().await?;
    if args.node_only {
        return Ok(if has_node { Exit::Done } else { Exit::Failed });
    }
    let person = PersonArgs::default().name(&wizard.local);
    wizard.say(&format!(
        "You are {person} in nexus. To change that, run `nexus machine owner NAME`."
    ));
    agents::connect(&mut wizard, &setup)?;
    if sleep_script::is_missing() && wizard.local.given_endpoint().is_none() {
        wizard.offer_sleep_script()?;
    }
    let is_usable = has_node && !args.dry_run;
    let mut doctor = Value::Null;
    if is_usable {
        doctor = wizard.check()?;
        wizard.open()?;
    }
    let Wizard { out, reports, .. } = wizard;
    let ok = reports.iter().all(|report| report.outcome != StepOutcome::Failed);
    if out.is_json() {
        out.value(&json!({
            "ok": ok, "dryRun": args.dry_run, "person": person, "steps": reports, "doctor": doctor
        }));
    } else if args.dry_run {
        out.note("This was a dry run. Nothing was changed.");
    } else if ok && is_usable {
        if !agents::installed(&setup.home).is_empty() {
            out.line(FIRST_STEPS);
        }
        out.line(DEMO_HINT);
    } else {
        out.line("\nSetup is not complete. To continue, run `nexus setup` again.");
    }
    Ok(if ok { Exit::Done } else { Exit::Failed })
}

/// Returns the command that plain `nexus` stands for: `status` if a node runs, or else `setup` if
/// the user wants that.
///
/// # Errors
/// The exit code, if there is no command to run.
pub fn default_command(out: &mut Out) -> Result<&'static str, Exit> {
    if has_agent_token() {
        return Ok("doctor");
    }
    let folder = Folder::find(variable("NEXUS_ROOT").as_deref().map(Path::new));
    let has_endpoint = variable("NEXUS_ENDPOINT").is_some_and(|url| !is_discover(&url));
    if has_endpoint || folder.is_ok_and(|folder| folder.holder().is_some()) {
        return Ok("status");
    }
    out.note("nexus is not running on this machine.");
    let is_interactive = prompt::is_interactive(out);
    if is_interactive && matches!(prompt::confirm("Set it up now?", true, out), Ok(true)) {
        return Ok("setup");
    }
    out.note("To start, run `nexus setup`. For the other commands, run `nexus --help`.");
    Err(if is_interactive { Exit::Done } else { Exit::Usage })
}

/// The state of one run of the command.
struct Wizard<'a> {
    args: &'a SetupArgs,
    local: LocalArgs,
    out: &'a mut Out,
    reports: Vec<Report>,
}

/// The result of one step.
#[derive(Debug, Serialize)]
struct Report {
    step: &'static str,
    outcome: StepOutcome,
    text: String,
    /// The changed files, the manual fixes and the hints.
    details: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum StepOutcome {
    Done,
    /// A real run would make the change.
    Planned,
    Unchanged,
    Skipped,
    Failed,
}

impl Wizard<'_> {
    /// Starts the node unless one runs. Returns whether there is a node afterwards.
    async fn start_node(&mut self) -> Result<bool, Failure> {
        let folder = self.local.folder()?;
        if let Some(url) = self.local.given_endpoint() {
            self.report("node", StepOutcome::Unchanged, format!("Using the node at {url}."));
            return Ok(true);
        }
        if let Some(holder) = folder.holder() {
            return handover::offer(self, &folder, holder).await;
        }
        self.say(&format!("The node keeps its data in {}.", folder.path().display()));
        let file = if self.args.no_service { None } else { service::file_to_install(&folder) };
        if let Some(file) = file {
            self.say(&format!(
                "A service starts it automatically. That writes {}.",
                file.display()
            ));
            if self.ask("Start the node as a service?", true)? {
                if self.start_with(&["service", "install"], "as a service")? {
                    return Ok(true);
                }
                // A service that was only slow to start holds the folder.
                if folder.holder().is_some() {
                    let text = "the service is not ready: see `nexus logs`".to_owned();
                    self.report("node", StepOutcome::Failed, text);
                    return Ok(false);
                }
                self.out.warning("the service did not start");
            }
        }
        if !self.ask("Start the node in the background, until the next reboot?", true)? {
            self.report("node", StepOutcome::Skipped, "The node was not started.".to_owned());
            return Ok(false);
        }
        let is_started = self.start_with(&["up", "--detach"], "in the background")?;
        if !is_started {
            self.report("node", StepOutcome::Failed, "the node did not start".to_owned());
        }
        Ok(is_started)
    }

    /// Runs a command that starts the node, and reports it if it succeeds.
    fn start_with(&mut self, words: &[&str], how: &str) -> Result<bool, Failure> {
        if self.args.dry_run {
            self.report("node", StepOutcome::Planned, format!("Would start the node {how}."));
            return Ok(true);
        }
        let is_started = self.nexus(words)?.status.success();
        if is_started {
            self.report("node", StepOutcome::Done, format!("Started the node {how}."));
        }
        Ok(is_started)
    }

    /// Offers the sleep script. Only an answer on the terminal runs sudo, never `--yes`.
    fn offer_sleep_script(&mut self) -> Result<(), Failure> {
        let step = "sleep-script";
        let problem = sleep_script::PROBLEM;
        let path = sleep_script::PATH;
        self.say(&format!("\n{problem}. The script {path} makes it wait for a few seconds."));
        let can_ask = !self.args.yes && !self.args.dry_run;
        if can_ask && self.ask("Install the script with sudo?", true)? {
            let Err(error) = sleep_script::install() else {
                self.report(step, StepOutcome::Done, format!("Installed {path}."));
                return Ok(());
            };
            self.out.warning(&format!("the script was not installed: {error:#}"));
        }
        let command = sleep_script::install_command();
        let text = "To install the sleep script, run:".to_owned();
        let details = vec![command.clone()];
        self.add_report(Report { step, outcome: StepOutcome::Skipped, text, details });
        if !self.out.is_json() {
            self.out.line(&format!("  {command}"));
        }
        Ok(())
    }

    /// Runs the doctor. Returns its report in JSON mode, and null otherwise.
    fn check(&mut self) -> Result<Value, Failure> {
        self.say("\nChecking the setup:");
        let flag = if self.out.is_json() { "--json" } else { "--after-setup" };
        let ended = self.nexus(&["doctor", flag])?;
        if !ended.status.success() {
            self.say("Follow the fixes above, then check again with `nexus doctor`.");
        }
        Ok(serde_json::from_slice(&ended.stdout).unwrap_or_default())
    }

    /// Opens the web UI. A script without a display gets no login link, which would end in a log.
    fn open(&mut self) -> Result<(), Failure> {
        let is_seen = !self.args.yes || nexus_node_config::has_display();
        if self.args.no_open || self.out.is_json() || !is_seen {
            return Ok(());
        }
        self.say("");
        if self.ask("Sign in to the web UI in your browser?", true)?
            && !self.nexus(&["open"])?.status.success()
        {
            self.report("open", StepOutcome::Failed, "cannot open the web UI".to_owned());
        }
        Ok(())
    }

    /// Runs another command of this binary on the same node. Captures its output in JSON mode.
    fn nexus(&self, words: &[&str]) -> Result<Output, Failure> {
        let program = std::env::current_exe().context("cannot find the nexus binary")?;
        let mut command = Command::new(program);
        command.args(words).stdin(Stdio::null()).stderr(Stdio::inherit());
        command.stdout(if self.out.is_json() { Stdio::piped() } else { Stdio::inherit() });
        if let Some(data) = &self.local.data {
            command.arg("--data").arg(data);
        }
        // With an endpoint, no command that starts a node is run.
        if let Some(url) = self.local.given_endpoint() {
            command.arg("--endpoint").arg(url);
        }
        Ok(command.output().with_context(|| format!("cannot run nexus {}", words.join(" ")))?)
    }

    /// Asks the user, or prints and returns the default with `--yes` and `--dry-run`.
    fn ask(&mut self, question: &str, default: bool) -> Result<bool, Failure> {
        if !self.args.yes && !self.args.dry_run {
            return prompt::confirm(question, default, self.out);
        }
        self.say(&format!("{question} {} (default)", if default { "yes" } else { "no" }));
        Ok(default)
    }

    fn say(&mut self, text: &str) {
        if !self.out.is_json() {
            self.out.paragraph(text, 0);
        }
    }

    fn report(&mut self, step: &'static str, outcome: StepOutcome, text: String) {
        self.add_report(Report { step, outcome, text, details: Vec::new() });
    }

    /// Prints the result of a step without its details, and keeps it for the end.
    fn add_report(&mut self, report: Report) {
        if report.outcome == StepOutcome::Failed {
            self.out.error(&report.text);
        } else {
            self.say(&report.text);
        }
        self.reports.push(report);
    }
}
