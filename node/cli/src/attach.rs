//! `nexus attach`: follows a coding agent's session on any machine, and sends it prompts.

use std::collections::BTreeSet;
use std::pin::pin;

use nexus_contract::agents::{Run, RunStatus, Session};
use nexus_contract::approvals::{ApprovalList, PATH_APPROVALS};
use nexus_contract::coding::{PATH_SEND, SendRequest};
use nexus_contract::mail::{Send, SendInput};
use nexus_rt::boxed;
use tokio::io::{AsyncBufReadExt as _, BufReader};

use crate::agents::show_approval;
use crate::machine::MachineArgs;
use crate::out::Out;
use crate::runs::interrupt;
use crate::sessions::{read, show};
use crate::{Exit, Failure};

const AFTER_HELP: &str = "\
Shows the messages of a session on any machine, and sends each line that you type as a prompt. If
the agent is working and cannot accept messages, the prompt waits until its turn ends.

Type /stop to stop the current turn. Press Ctrl-D or Ctrl-C to detach: the agent keeps working.

Examples:
  nexus attach 12
  nexus attach codex@shop@lap
  nexus attach 5f0c1d2e";

/// The input line that stops the agent's turn.
const STOP: &str = "/stop";
/// The number of earlier messages to show at the start.
const INITIAL_MESSAGES: usize = 10;

/// Arguments of `nexus attach`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct AttachArgs {
    /// An agent's name, a task, a session id from `nexus sessions`, or a prefix of the id
    pub(crate) session: String,
    #[command(flatten)]
    pub(crate) machine: MachineArgs,
}

/// Follows the session until the end of the input.
///
/// # Errors
/// If the node is unreachable or refuses the request.
#[boxed]
pub async fn run(args: AttachArgs, out: &mut Out) -> Result<Exit, Failure> {
    let mut session = args.machine.find(&args.session).await?;
    out.note(&format!("{} ({})", session.title, session.agent));
    let mut lines = BufReader::new(tokio::io::stdin()).lines();
    let mut shown: Option<u32> = None;
    let mut since = String::new();
    let mut reported = String::new();
    let mut shown_approvals = BTreeSet::new();
    let mut sent: Vec<String> = Vec::new();
    loop {
        let before = std::mem::take(&mut since);
        let query = [("since", before.as_str()), ("limit", "100")];
        let asked = session.clone();
        let mut change = pin!(read(&args.machine, &asked, &query));
        let found = loop {
            tokio::select! {
                found = &mut change => break found?,
                line = lines.next_line() => match line {
                    Ok(Some(line)) if line.trim().is_empty() => {}
                    Ok(Some(line)) if line.trim() == STOP => {
                        let stopped = interrupt(&args.machine, &session, false).await?.stopped;
                        out.note(if stopped { "stopped" } else { "nothing is running" });
                    }
                    Ok(Some(line)) => {
                        sent.push(line.trim().to_owned());
                        send(&args.machine, &session, line, out).await?;
                    }
                    Ok(None) | Err(_) => return Ok(Exit::Done),
                },
            }
        };
        session = found.session.clone();
        since = found.session.updated_at.to_string();
        let count = u32::try_from(found.transcript.len()).unwrap_or(u32::MAX);
        let all = found.first.saturating_add(count);
        let begin = shown
            .unwrap_or_else(|| all.saturating_sub(INITIAL_MESSAGES.try_into().unwrap_or(u32::MAX)));
        for (message, index) in found.transcript.iter().zip(found.first..) {
            // A message that was typed here is already on the screen.
            let own = sent.iter().position(|line| *line == message.text.trim());
            if index >= begin && own.map(|at| sent.remove(at)).is_none() {
                show(message, &session, out);
            }
        }
        shown = Some(all);
        // A run that was stopped on request has its status as its error.
        let has_news = |run: &&Run| {
            !run.error.is_empty() && run.error != run.status.as_str() && run.id != reported
        };
        let path = args.machine.path(PATH_APPROVALS, &[]);
        let asked: ApprovalList = args.machine.local.node()?.get(&path).await?;
        for approval in asked.approvals.iter().filter(|approval| approval.session_id == session.id)
        {
            if shown_approvals.insert(approval.id.clone()) {
                show_approval(approval, out);
            }
        }
        if let Some(run) = found.runs.last().filter(has_news) {
            out.warning(&run.error);
            reported.clone_from(&run.id);
        }
    }
}

async fn send(
    machine: &MachineArgs,
    session: &Session,
    text: String,
    out: &mut Out,
) -> Result<(), Failure> {
    if session.open {
        // The session is open in a terminal, so it gets a direct message.
        let to = format!("{}:{}", session.agent.id(), session.id);
        let input =
            SendInput { to, text, notify_when_idle: false, expects_reply: Some(false), wake: true };
        machine.person.call::<Send>(&machine.local, &input).await?;
        return Ok(());
    }
    let request = SendRequest {
        agent: session.agent.id().to_owned(),
        text,
        session_id: Some(session.id.clone()),
        device: session.device.clone(),
        by: Some(machine.by()),
        now: true,
        ..SendRequest::default()
    };
    let begun: Run = machine.local.node()?.post(PATH_SEND, &request).await?;
    if begun.status == RunStatus::Queued {
        out.note("Queued. The agent gets this prompt after its current turn.");
    }
    Ok(())
}
