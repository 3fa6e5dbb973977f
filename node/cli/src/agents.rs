//! `nexus agents`: lists the coding agents of all machines, adds some, and answers their requests.

mod acp;
pub(crate) mod audit;
mod endpoints;
pub(crate) mod overview;
pub(crate) mod permissions;

use nexus_contract::agents::RunStatus;
use nexus_contract::approvals::{
    AnswerRequest, ApprovalList, ApprovalView, AwayRequest, PATH_APPROVALS, PATH_AWAY,
    QUESTION_TOOL,
};
use nexus_contract::coding::{PATH_SEARCH, SearchResult};
use nexus_contract::http::Done;
use nexus_contract::rights::{GrantList, PATH_GRANTS};
use nexus_node_format::approval::{Action, UNAVAILABLE, fields, one_line, requester, tool};
use nexus_node_format::time::local_text;
use nexus_rt::boxed;
use serde_json::{Value, json};

use crate::machine::MachineArgs;
use crate::out::Out;
use crate::session_labels::short_id;
use crate::{Exit, Failure, LocalArgs};

const AFTER_HELP: &str = "\
Controlling an agent amounts to running commands on its machine. So a machine cannot see or control
the agents of another one until someone on that machine runs `nexus access allow`.

Examples:
  nexus agents                          List agents, permissions and pending approvals
  nexus agents approvals web            Answer Codex's requests in the web UI while you are out
  nexus agents answer 3f2a yes          Approve a request that `nexus agents` lists
  nexus agents add local --url http://localhost:11434/v1 --model qwen3
  nexus agents add goose --acp \"goose acp\"

See also: nexus sessions, nexus runs, nexus attach";

/// Arguments of `nexus agents`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP, args_conflicts_with_subcommands = true)]
pub struct AgentsArgs {
    #[command(subcommand)]
    verb: Option<AgentsVerb>,
    #[command(flatten)]
    machine: MachineArgs,
    /// Print the result as JSON
    #[arg(long, global = true)]
    pub json: bool,
}

#[derive(Debug, clap::Subcommand)]
enum AgentsVerb {
    /// Answer an agent's approval request or question, on any machine
    Answer(AnswerArgs),
    /// Search the sessions of all machines
    Search(SearchArgs),
    /// Choose where Codex asks for approval first: in the web UI, or in its terminal
    Approvals {
        /// The place
        place: ApprovalPlace,
        #[command(flatten)]
        local: LocalArgs,
    },
    /// Add an ACP agent, or a model with an OpenAI-compatible API (it runs in Codex)
    Add(endpoints::AddArgs),
    /// Remove an added agent, or an added model and its API key
    Remove(endpoints::RemoveArgs),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum ApprovalPlace {
    Web,
    Terminal,
}

#[derive(Debug, clap::Args)]
struct AnswerArgs {
    /// The id of the request, or a prefix of it
    id: String,
    /// Approve (yes) or deny (no)
    #[arg(value_name = "yes|no", value_parser = parse_yes_no, action = clap::ArgAction::Set)]
    allow: bool,
    /// Your answers, one for each question that the agent asks
    choices: Vec<String>,
    /// Also approve the same command, or edits of the same files, for the rest of the session
    #[arg(long, conflicts_with = "reason")]
    for_session: bool,
    /// Tell the agent why you deny the request
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    #[command(flatten)]
    machine: MachineArgs,
}

#[derive(Debug, clap::Args)]
struct SearchArgs {
    /// The words to search for, in any order
    #[arg(required = true)]
    words: Vec<String>,
    /// Show at most this many sessions
    #[arg(long, short = 'n', value_name = "COUNT", default_value = "30")]
    #[arg(value_parser = nexus_node_config::value::count)]
    count: usize,
    #[command(flatten)]
    machine: MachineArgs,
}

fn parse_yes_no(word: &str) -> Result<bool, String> {
    match word.to_lowercase().as_str() {
        "yes" | "y" | "allow" => Ok(true),
        "no" | "n" | "deny" => Ok(false),
        _ => Err("use yes or no".to_owned()),
    }
}

/// Shows the agents, or runs a subcommand.
///
/// # Errors
/// If the node is unreachable or refuses the request.
#[boxed]
pub async fn run(args: AgentsArgs, out: &mut Out) -> Result<Exit, Failure> {
    match args.verb {
        None => show(&args.machine, out).await,
        Some(AgentsVerb::Answer(given)) => answer(given, out).await,
        Some(AgentsVerb::Search(search)) => search_sessions(&search, out).await,
        Some(AgentsVerb::Add(args)) => endpoints::add(args, out).await,
        Some(AgentsVerb::Remove(args)) => endpoints::remove(args, out).await,
        Some(AgentsVerb::Approvals { place, local }) => {
            away(&local, place == ApprovalPlace::Web, out).await
        }
    }
}

async fn show(machine: &MachineArgs, out: &mut Out) -> Result<Exit, Failure> {
    let machines = machine.machines().await?;
    let node = machine.local.node()?;
    let grants: GrantList = node.get(PATH_GRANTS).await?;
    let asked: ApprovalList = node.get(&machine.path(PATH_APPROVALS, &[])).await?;
    if out.is_json() {
        let approvals = asked.approvals;
        out.value(&json!({"machines": machines, "grants": grants, "approvals": approvals}));
        return Ok(Exit::Done);
    }
    let mut rows = Vec::new();
    for host in &machines {
        let installed = host.agents.iter().filter(|agent| agent.installed);
        let before = rows.len();
        rows.extend(installed.map(|agent| {
            let version = if agent.cli.is_some() { &agent.version } else { "sessions only" };
            let running = agent.running.to_string();
            vec![host.name.clone(), agent.name.clone(), version.to_owned(), running]
        }));
        let models = host.endpoints.iter().map(|endpoint| (&endpoint.name, endpoint.to_string()));
        let added = models.chain(host.acp_agents.iter().map(|name| (name, "ACP".to_owned())));
        rows.extend(added.map(|(name, version)| {
            let own = host.runs.iter().filter(|run| run.endpoint.as_ref() == Some(name));
            let running = own.filter(|run| run.status == RunStatus::Running).count().to_string();
            vec![host.name.clone(), name.clone(), version, running]
        }));
        if rows.len() == before {
            rows.push(vec![host.name.clone(), "-".to_owned(), String::new(), String::new()]);
        }
    }
    out.table(&["MACHINE", "AGENT", "VERSION", "RUNNING"], rows);
    warn_unanswered(&machines, out);
    permissions::show_elsewhere(&machines, out);
    permissions::show(&grants, "here", out);
    if machine.on.is_none() {
        permissions::warn_ineffective(&grants, &machines, out);
    }
    for approval in &asked.approvals {
        show_approval(approval, out);
    }
    Ok(Exit::Done)
}

/// Prints a pending approval, and the command that answers it.
pub(super) fn show_approval(approval: &ApprovalView, out: &mut Out) {
    describe_approval(approval, out);
    let how = match list(&approval.input, "questions").len() {
        0 => "yes|no".to_owned(),
        count => format!("yes{}", " CHOICE".repeat(count)),
    };
    out.hint(&format!("nexus agents answer {} {how}", approval.id));
}

/// Prints a pending approval.
pub(super) fn describe_approval(approval: &ApprovalView, out: &mut Out) {
    if let Some(action) = Action::of(approval) {
        out.line(&format!("{} (on {})", action.question, approval.device));
        out.line(&format!("  {}", action.effect));
        action.message.lines().for_each(|line| out.line(&format!("  > {line}")));
        return;
    }
    let folder = Some(&approval.workspace).filter(|folder| !folder.is_empty());
    let folder = folder.map(|folder| format!(", in {}", one_line(folder))).unwrap_or_default();
    out.line(&format!("{} asks to use {}{folder}:", requester(approval), tool(approval)));
    let is_question = approval.tool == QUESTION_TOOL && !approval.input.is_null();
    let text = if is_question { questions(&approval.input) } else { details(approval) };
    text.lines().for_each(|line| out.line(&format!("  {line}")));
}

/// Returns the fields of a tool's input. Continuation lines are marked, so that a value cannot
/// imitate another field.
fn details(approval: &ApprovalView) -> String {
    if approval.input.is_null() {
        return UNAVAILABLE.to_owned();
    }
    let line = |(name, text): (String, String)| format!("{name}: {}", text.replace('\n', "\n  | "));
    fields(approval).into_iter().map(line).collect::<Vec<_>>().join("\n")
}

/// Returns the questions with their options.
fn questions(input: &Value) -> String {
    let text = |of: &Value, name| of.get(name).and_then(Value::as_str).map(str::to_owned);
    let mut lines = Vec::new();
    for question in list(input, "questions") {
        lines.extend(text(question, "question"));
        let labels = list(question, "options").iter().filter_map(|option| text(option, "label"));
        lines.extend(labels.map(|label| format!("- {label}")));
    }
    lines.join("\n")
}

pub(super) fn list<'a>(of: &'a Value, name: &str) -> &'a [Value] {
    of.get(name).and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

async fn answer(given: AnswerArgs, out: &mut Out) -> Result<Exit, Failure> {
    if given.id.is_empty() {
        return Err(Failure::Usage(
            "the id is empty: run `nexus agents` to list the pending requests".to_owned(),
        ));
    }
    let node = given.machine.local.node()?;
    let asked: ApprovalList = node.get(&given.machine.path(PATH_APPROVALS, &[])).await?;
    let found = asked.approvals.iter().find(|approval| approval.id.starts_with(&given.id));
    let questions = found.and_then(|approval| approval.input.get("questions")?.as_array());
    let texts = questions.into_iter().flatten().filter_map(|question| question.get("question"));
    let texts = texts.filter_map(Value::as_str).map(str::to_owned);
    let request = AnswerRequest {
        id: given.id,
        allow: given.allow,
        answers: texts.zip(given.choices.into_iter().map(Value::from)).collect(),
        for_session: given.for_session,
        reason: given.reason,
        by: Some(given.machine.by()),
    };
    Ok(show_done(&node.post(PATH_APPROVALS, &request).await?, out))
}

async fn away(local: &LocalArgs, away: bool, out: &mut Out) -> Result<Exit, Failure> {
    Ok(show_done(&local.node()?.post(PATH_AWAY, &AwayRequest { away }).await?, out))
}

fn show_done(done: &Done, out: &mut Out) -> Exit {
    if out.is_json() {
        out.value(done);
    } else {
        out.line(&done.message);
    }
    Exit::Done
}

/// Reports the machines that did not answer, and why.
pub(super) fn warn_unanswered(machines: &[nexus_contract::coding::AgentMachine], out: &mut Out) {
    for machine in machines {
        if let Some(trouble) = &machine.trouble {
            out.hint(&match &machine.as_of {
                Some(as_of) => format!("{trouble} (showing data from {})", local_text(as_of)),
                None => trouble.clone(),
            });
        }
    }
}

async fn search_sessions(search: &SearchArgs, out: &mut Out) -> Result<Exit, Failure> {
    let words = search.words.join(" ");
    let limit = search.count.to_string();
    let path = search.machine.path(PATH_SEARCH, &[("words", &words), ("limit", &limit)]);
    let found: SearchResult = search.machine.local.node()?.get(&path).await?;
    if out.is_json() {
        out.value(&found);
        return Ok(Exit::Done);
    }
    if found.hits.is_empty() {
        let is_complete =
            found.left_out.is_empty() && found.machines.iter().all(|it| it.trouble.is_none());
        out.line(if is_complete {
            "No matches."
        } else {
            "No matches, but some sessions could not be searched."
        });
    }
    let ids: Vec<&str> = found.hits.iter().map(|hit| hit.session.id.as_str()).collect();
    for hit in &found.hits {
        let machine = hit.session.device.as_deref().map(|name| format!(" on {name}"));
        out.line(&format!(
            "{}:{}{}  {}",
            hit.session.agent.id(),
            short_id(&hit.session.id, &ids),
            machine.unwrap_or_default(),
            hit.session.title
        ));
        out.line(&format!("  {}", hit.text.replace('\n', " ")));
    }
    warn_unanswered(&found.machines, out);
    warn_omitted(found.more, &found.left_out, search.count, out);
    Ok(Exit::Done)
}

/// Reports the sessions that a list of `count` omits.
pub(super) fn warn_omitted(more: bool, left_out: &[String], count: usize, out: &mut Out) {
    left_out.iter().for_each(|why| out.warning(why));
    if more {
        let higher = count.saturating_mul(10);
        out.hint(&format!("showing the newest {count} sessions: use -n {higher} for more"));
    }
}
