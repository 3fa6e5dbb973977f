//! `nexus sessions`: lists and shows the stored sessions of coding agents on all machines.

mod timeline;

use nexus_contract::agents::{
    AgentKind, Changes, Role, Session, SessionMessage, SessionStatus, Transcript,
};
use nexus_contract::coding::{PATH_SESSIONS, SessionList};
use nexus_node_config::value;
use nexus_rt::boxed;

use crate::machine::MachineArgs;
use crate::out::{Out, time_cell};
use crate::session_labels::{AgentNames, short_id};
use crate::{Exit, Failure};

const AFTER_HELP: &str = "\
Examples:
  nexus sessions                     List the newest sessions of all machines that you may see
  nexus sessions --on desk --agent codex
  nexus sessions codex@shop          Show a session by its agent's name
  nexus sessions 5f0c1d2e            Show a session by its id, or a prefix of it
  nexus sessions 5f0c1d2e --diff     Show the uncommitted changes in its folder";

/// Arguments of `nexus sessions`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct SessionsArgs {
    /// Show this session: an agent's name, a session id, or a prefix of the id
    #[arg(value_name = "SESSION")]
    id: Option<String>,
    /// Show the uncommitted changes in the session's folder
    #[arg(long, requires = "id")]
    diff: bool,
    /// List only the sessions of an agent such as claude, or of acp for all added agents
    #[arg(long, value_name = "AGENT")]
    agent: Option<AgentKind>,
    /// List only the sessions in this folder
    #[arg(long, value_name = "DIR")]
    folder: Option<String>,
    /// Show at most this many sessions, or messages of one session
    #[arg(long, short = 'n', value_name = "COUNT", default_value = "20")]
    #[arg(value_parser = value::count)]
    count: usize,
    #[command(flatten)]
    machine: MachineArgs,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
}

/// Lists the sessions, or shows one.
///
/// # Errors
/// If the node is unreachable or refuses the request.
#[boxed]
pub async fn run(args: SessionsArgs, out: &mut Out) -> Result<Exit, Failure> {
    if let Some(id) = &args.id {
        let session = args.machine.find(id).await?;
        if args.diff {
            return diff(&args.machine, &session, out).await;
        }
        let mut found = read(&args.machine, &session, &[]).await?;
        while found.first > 0 && found.transcript.len() < args.count {
            let before = found.first.to_string();
            let earlier = read(&args.machine, &session, &[("before", &before)]).await?;
            if earlier.first >= found.first {
                break;
            }
            found.first = earlier.first;
            found.session.truncated = earlier.session.truncated;
            found.transcript.splice(..0, earlier.transcript);
        }
        if out.is_json() {
            out.value(&found);
        } else {
            let first = found.transcript.len().saturating_sub(args.count);
            show_from(&args.machine, &session, &found, first, out).await?;
            if first > 0 || found.first > 0 {
                let all = found.session.messages;
                out.hint(&format!("earlier messages are not shown: use -n {all} to show all"));
            } else if found.session.truncated {
                out.warning(
                    "the session is incomplete: a file is missing, or has a line over 16 MiB",
                );
            }
            if let Some(usage) = found.last_turn {
                out.note(&format!("Last turn, {usage}"));
            }
        }
        return Ok(Exit::Done);
    }
    let count = args.count.to_string();
    let agent = args.agent.map_or("", AgentKind::id);
    // A local path may be relative; a remote one must be absolute.
    let whole =
        |folder: &String| std::fs::canonicalize(folder).ok().map(|it| it.display().to_string());
    let folder = args.folder.as_ref().map(|folder| whole(folder).unwrap_or_else(|| folder.clone()));
    let folder = folder.as_deref().unwrap_or_default();
    let query = [("agent", agent), ("workspace", folder), ("limit", count.as_str())];
    let list = args.machine.sessions(&query).await?;
    if out.is_json() {
        out.value(&list);
        return Ok(Exit::Done);
    }
    if list.sessions.is_empty() {
        out.line("No sessions found.");
    } else {
        show_list(&list, &AgentNames::fetch(&args.machine.local).await, out);
    }
    crate::agents::warn_unanswered(&list.machines, out);
    crate::agents::warn_omitted(list.more, &list.left_out, args.count, out);
    Ok(Exit::Done)
}

async fn diff(machine: &MachineArgs, session: &Session, out: &mut Out) -> Result<Exit, Failure> {
    let path = format!("{PATH_SESSIONS}/{}/{}/changes", session.agent.id(), session.id);
    let query = [("device", session.device.as_deref().unwrap_or_default())];
    let changes: Changes = machine.local.node()?.get(&machine.path(&path, &query)).await?;
    if out.is_json() {
        out.value(&changes);
    } else if changes.files.is_empty() {
        out.line("No changes since the last commit.");
    } else {
        changes.diff.lines().for_each(|line| out.line(line));
        if changes.truncated {
            out.warning(
                "the diff is truncated: run `git diff HEAD` in the session's folder to see all of \
                 it",
            );
        }
    }
    Ok(Exit::Done)
}

fn show_list(list: &SessionList, names: &AgentNames, out: &mut Out) {
    let ids: Vec<&str> = list.sessions.iter().map(|session| session.id.as_str()).collect();
    let here = list.machines.iter().find(|machine| machine.is_this);
    let here = here.map_or("this machine", |machine| machine.name.as_str());
    let rows = list.sessions.iter().map(|session| row(session, &ids, names, here)).collect();
    out.table(&["ID", "AGENT", "MACHINE", "STATE", "UPDATED", "TITLE", "FOLDER"], rows);
}

fn row(session: &Session, ids: &[&str], names: &AgentNames, here: &str) -> Vec<String> {
    let kind = session.endpoint.as_deref().unwrap_or(session.agent.id());
    let name = names.label(&format!("{}:{}", session.agent.id(), session.id), ids);
    let agent = if name.starts_with(kind) { name } else { format!("{name} ({kind})") };
    let state = match session.status {
        SessionStatus::Running => "working",
        SessionStatus::Active => "idle",
        SessionStatus::Idle => "",
    };
    vec![
        short_id(&session.id, ids).to_owned(),
        agent,
        session.device.as_deref().unwrap_or(here).to_owned(),
        match &session.moved_to {
            Some(machine) => format!("moved to {machine}"),
            None if session.also_on.is_empty() => state.to_owned(),
            None => format!("{state} (also on {})", session.also_on.join(", ")).trim().to_owned(),
        },
        time_cell(nexus_node_format::time::from_seconds(session.updated_at)),
        session.title.clone(),
        session.workspace.clone(),
    ]
}

/// Fetches the transcript of a session.
pub(super) async fn read(
    machine: &MachineArgs,
    session: &Session,
    query: &[(&str, &str)],
) -> Result<Transcript, Failure> {
    let path = format!("{PATH_SESSIONS}/{}/{}", session.agent.id(), session.id);
    let mut query = query.to_vec();
    query.push(("device", session.device.as_deref().unwrap_or_default()));
    Ok(machine.local.node()?.get(&machine.path(&path, &query)).await?)
}

/// Prints a transcript without its first `skipped` messages, with tool results.
async fn show_from(
    machine: &MachineArgs,
    session: &Session,
    found: &Transcript,
    skipped: usize,
    out: &mut Out,
) -> Result<(), Failure> {
    let first = found.first.saturating_add(skipped.try_into().unwrap_or(u32::MAX));
    timeline::show(&timeline::read(machine, session, first).await?, session, out);
    Ok(())
}

/// Prints a message.
pub(super) fn show(message: &SessionMessage, session: &Session, out: &mut Out) {
    match message.role {
        Role::User => out.line("You:"),
        Role::Assistant => out.line(&format!("{}:", session.agent)),
    }
    for line in message.plain_text().lines() {
        out.line(&format!("  {line}"));
    }
    for step in &message.steps {
        out.line(&format!("  > {}", step.replace('\n', " ")));
    }
}
