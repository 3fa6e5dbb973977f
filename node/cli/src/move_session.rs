//! `nexus move`: moves a coding agent's session to another machine, or keeps a copy there.

use std::pin::pin;
use std::time::Duration;

use nexus_contract::moving::{
    CopyList, CopyRequest, CopyView, MOVE_TIMEOUT, MoveRequest, Moved, PATH_COPIES, PATH_MOVE,
};
use nexus_node_format::time::local_text;
use nexus_rt::boxed;
use tokio::time::{Instant, timeout};

use crate::machine::MachineArgs;
use crate::out::{Out, age_cell};
use crate::session_labels::short_id;
use crate::{Exit, Failure};

const AFTER_HELP: &str = "\
A move takes along the session's history, its git branch and its uncommitted changes. The session
becomes read-only on the machine that it leaves.

Examples:
  nexus move 5f0c1d2e --to desk           Continue the session on desk
  nexus move 5f0c1d2e --to laptop         Move it back
  nexus move 5f0c1d2e --keep-copy desk    Copy it to desk after each turn. If this machine goes
                                          offline, `nexus move` on desk resumes from the copy
  nexus move                              List the copies";

/// The interval between progress notes.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// Arguments of `nexus move`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct MoveArgs {
    /// An agent's name, a session id from `nexus sessions`, or a prefix of the id
    #[arg(requires = "what")]
    session: Option<String>,
    /// The machine to move the session to
    #[arg(long, value_name = "MACHINE", group = "what")]
    to: Option<String>,
    /// The target folder, absolute or relative to the home folder [default: the same folder]
    #[arg(long, value_name = "DIR", requires = "to")]
    folder: Option<String>,
    /// Keep a copy of the session on MACHINE, updated after each turn
    #[arg(long, value_name = "MACHINE", group = "what", num_args = 1..=2)]
    keep_copy: Vec<String>,
    /// Stop keeping a copy
    #[arg(long, group = "what")]
    no_copy: bool,
    #[command(flatten)]
    machine: MachineArgs,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
}

/// Moves a session, sets up a copy of it, or lists the copies.
///
/// # Errors
/// If the node is unreachable or refuses the request.
#[boxed]
pub async fn run(args: MoveArgs, out: &mut Out) -> Result<Exit, Failure> {
    let machine = &args.machine;
    let node = args.machine.local.node()?.with_timeout(MOVE_TIMEOUT);
    let Some(name) = &args.session else {
        let device = machine.on.as_deref().unwrap_or_default();
        let copies: CopyList = node.get(&machine.path(PATH_COPIES, &[("device", device)])).await?;
        return Ok(show(&copies, out));
    };
    let session = machine.find(name).await?;
    let agent = session.agent;
    let session_id = session.id;
    let device = session.device;
    let by = Some(machine.by());
    let Some(to) = args.to else {
        // `--keep-copy on desk` reads well, too.
        let on = args.keep_copy.last().cloned();
        let request = CopyRequest { agent, session_id, device, on, by };
        let doing = "Copying the session and its files";
        let copies: CopyList = with_progress(node.post(PATH_COPIES, &request), doing, out).await?;
        return Ok(show(&copies, out));
    };
    out.note(&format!("Moving {:?} to {to}. Ctrl-C does not cancel the move.", session.title));
    let request = MoveRequest { agent, session_id, device, to, folder: args.folder, by };
    let doing = "Waiting until the agent's turn has stopped, and the session is transferred";
    let moved: Moved = with_progress(node.post(PATH_MOVE, &request), doing, out).await?;
    if out.is_json() {
        out.value(&moved);
        return Ok(Exit::Done);
    }
    out.line(&format!("Moved the session to {}, in {}", moved.device, moved.workspace));
    if let Some(as_of) = &moved.as_of {
        out.line(&format!(
            "Restored from the copy of {}. Later work was not copied.",
            local_text(as_of)
        ));
    }
    moved.left_out.iter().for_each(|what| out.warning(&format!("not moved: {what}")));
    moved.notes.iter().for_each(|note| out.warning(&format!("on {}: {note}", moved.device)));
    if let Some(folder) = &moved.set_aside {
        out.note(&format!("The files that this replaced on {} are kept in {folder}", moved.device));
    }
    if let Some(trouble) = &moved.trouble {
        out.warning(&format!("not all work was resumed: {trouble}"));
    }
    match &moved.run {
        Some(run) => out.line(&format!(
            "The agent is working again. To follow it: nexus attach {}",
            run.session_id
        )),
        None => out.line(&format!("To continue: nexus attach {}", moved.session_id)),
    }
    Ok(Exit::Done)
}

/// Waits for a transfer, printing progress notes.
async fn with_progress<T>(work: impl Future<Output = T>, doing: &str, out: &mut Out) -> T {
    let mut work = pin!(work);
    let since = Instant::now();
    loop {
        if let Ok(done) = timeout(PROGRESS_INTERVAL, &mut work).await {
            return done;
        }
        out.note(&format!("  {doing} ({} s)", since.elapsed().as_secs()));
    }
}

fn show(copies: &CopyList, out: &mut Out) -> Exit {
    if out.is_json() {
        out.value(copies);
    } else if copies.copies.is_empty() {
        out.line("No session copies.");
    } else {
        let ids: Vec<&str> = copies.copies.iter().map(|copy| copy.session_id.as_str()).collect();
        let row = |copy: &CopyView| {
            let state = copy
                .trouble
                .clone()
                .or_else(|| copy.as_of.as_deref().map(age_cell))
                .unwrap_or_default();
            let from = copy.from.clone();
            let on = copy.on.clone();
            let title = copy.title.clone();
            let id = short_id(&copy.session_id, &ids).to_owned();
            vec![id, copy.agent.id().to_owned(), from, on, state, title]
        };
        let rows = copies.copies.iter().map(row).collect();
        out.table(&["ID", "AGENT", "MACHINE", "COPY ON", "UPDATED", "TITLE"], rows);
    }
    Exit::Done
}
