//! `nexus move`: moves a coding agent's session to another machine, or keeps a copy there.

use std::pin::pin;
use std::time::Duration;

use nexus_contract::moving::{
    CopyList, CopyRequest, CopyView, MOVE_TIMEOUT, MoveRequest, Moved, PATH_COPIES, PATH_MOVE,
};
use nexus_node_format::time::local_text;
use tokio::time::{Instant, timeout};

use crate::machine::MachineArgs;
use crate::out::Out;
use crate::session_labels::short_id;
use crate::{Exit, Failure};

const AFTER_HELP: &str = "\
The session goes with its history, the branch of its folder and the changes that are not committed.
On the machine that it leaves, nobody can write to it any more.

Examples:
  nexus move 5f0c1d2e --to desk                what you do here goes on on desk
  nexus move 5f0c1d2e --to laptop              it comes back
  nexus move 5f0c1d2e --keep-copy desk         desk always has the last turn: if this lid closes,
                                               `nexus move` there takes over
  nexus move                                   which copies there are";

/// The interval between progress notes.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// Arguments of `nexus move`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct MoveArgs {
    /// The conversation's name, or the beginning of the id that `nexus sessions` lists
    #[arg(requires = "what")]
    session: Option<String>,
    /// The machine on which it goes on
    #[arg(long, value_name = "MACHINE", group = "what")]
    to: Option<String>,
    /// The folder there, whole or from the home there [default: the same as here]
    #[arg(long, value_name = "DIR", requires = "to")]
    folder: Option<String>,
    /// Have this machine keep a copy, renewed at the end of each turn
    #[arg(long, value_name = "MACHINE", group = "what", num_args = 1..=2)]
    keep_copy: Vec<String>,
    /// Keep no copy any more
    #[arg(long, group = "what")]
    no_copy: bool,
    #[command(flatten)]
    machine: MachineArgs,
    /// Print the answer as JSON
    #[arg(long)]
    pub json: bool,
}

/// Moves a session, sets up a copy of it, or lists the copies.
///
/// # Errors
/// If the node is unreachable or refuses the request.
pub async fn run(args: MoveArgs, out: &mut Out) -> Result<Exit, Failure> {
    let (machine, node) = (&args.machine, args.machine.local.node()?.with_timeout(MOVE_TIMEOUT));
    let Some(name) = &args.session else {
        let device = machine.on.as_deref().unwrap_or_default();
        let copies: CopyList = node.get(&machine.path(PATH_COPIES, &[("device", device)])).await?;
        return Ok(show(&copies, out));
    };
    let session = machine.find(name).await?;
    let (agent, session_id, device) = (session.agent, session.id, session.device);
    let by = Some(machine.person.id());
    let Some(to) = args.to else {
        // `--keep-copy on desk` reads well, too.
        let on = args.keep_copy.last().cloned();
        let request = CopyRequest { agent, session_id, device, on, by };
        let copies: CopyList = with_progress(node.post(PATH_COPIES, &request), out).await?;
        return Ok(show(&copies, out));
    };
    out.note(&format!("moving {:?} to {to}; that goes on after Ctrl-C …", session.title));
    let request = MoveRequest { agent, session_id, device, to, folder: args.folder, by };
    let moved: Moved = with_progress(node.post(PATH_MOVE, &request), out).await?;
    if out.is_json() {
        out.value(&moved);
        return Ok(Exit::Done);
    }
    out.line(&format!("{} has it now, in {}", moved.device, moved.workspace));
    if let Some(as_of) = &moved.as_of {
        out.line(&format!("as it was at {}: nothing later had been copied", local_text(as_of)));
    }
    moved.left_out.iter().for_each(|what| out.warning(&format!("left behind: {what}")));
    moved.notes.iter().for_each(|note| out.warning(&format!("on {}: {note}", moved.device)));
    if let Some(folder) = &moved.set_aside {
        out.note(&format!("what {} had of it before is kept in {folder}", moved.device));
    }
    if let Some(trouble) = &moved.trouble {
        out.warning(&format!("not all work was resumed: {trouble}"));
    }
    match &moved.run {
        Some(run) => out.line(&format!(
            "the agent goes on there; to follow it: nexus attach {}",
            run.session_id
        )),
        None => out.line(&format!("to go on: nexus attach {}", moved.session_id)),
    }
    Ok(Exit::Done)
}

/// Waits for a transfer, printing progress notes.
async fn with_progress<T>(work: impl Future<Output = T>, out: &mut Out) -> T {
    let (mut work, since) = (pin!(work), Instant::now());
    loop {
        if let Ok(done) = timeout(PROGRESS_INTERVAL, &mut work).await {
            return done;
        }
        out.note(&format!(
            "  waiting for the session and its files, {} s",
            since.elapsed().as_secs()
        ));
    }
}

fn show(copies: &CopyList, out: &mut Out) -> Exit {
    if out.is_json() {
        out.value(copies);
    } else if copies.copies.is_empty() {
        out.line("no copies");
    } else {
        let ids: Vec<&str> = copies.copies.iter().map(|copy| copy.session_id.as_str()).collect();
        let row = |copy: &CopyView| {
            let state = copy
                .trouble
                .clone()
                .or_else(|| copy.as_of.as_deref().map(local_text))
                .unwrap_or_default();
            let (from, on, title) = (copy.from.clone(), copy.on.clone(), copy.title.clone());
            let id = short_id(&copy.session_id, &ids).to_owned();
            vec![id, copy.agent.id().to_owned(), from, on, state, title]
        };
        let rows = copies.copies.iter().map(row).collect();
        out.table(&["ID", "AGENT", "MACHINE", "COPY ON", "UPDATED", "TITLE"], rows);
    }
    Exit::Done
}
