//! `nexus task offer`, `limit` and `machines`: the worker settings of machines.

use std::path::PathBuf;

use anyhow::Context as _;
use nexus_contract::workers::{Offer, PATH_WORKERS, WorkerList, WorkerRequest};

use crate::out::Out;
use crate::person::CallerArgs;
use crate::{Exit, Failure};

#[derive(Debug, clap::Args)]
pub(super) struct OfferArgs {
    /// A git repository; each task gets a worktree and a branch of it
    #[arg(default_value = ".")]
    folder: PathBuf,
    /// Which agent: claude, codex, or one of `nexus agents add`
    #[arg(long, default_value = nexus_vendors::default_agent().id())]
    agent: String,
    /// How many may work on this machine at a time, up to 4; 0 ends the offer
    #[arg(long, value_name = "N", default_value_t = 1)]
    most: u32,
    /// Let them run any command without asking
    #[arg(long)]
    full: bool,
}

/// Applies the given settings, and shows those of all machines.
pub(super) async fn change(
    caller: &CallerArgs,
    wanted: Option<OfferArgs>,
    tokens_a_day: Option<u64>,
    out: &mut Out,
) -> Result<Exit, Failure> {
    let offer = wanted.map(|OfferArgs { folder, agent, most, full }| {
        let folder = std::path::absolute(folder).context("the folder cannot be found")?;
        anyhow::Ok(Offer { folder: folder.display().to_string(), agent, most, free: full })
    });
    let request = WorkerRequest { by: caller.person.id(), offer: offer.transpose()?, tokens_a_day };
    let list: WorkerList = caller.local.node()?.post(PATH_WORKERS, &request).await?;
    if out.is_json() {
        out.value(&list);
        return Ok(Exit::Done);
    }
    if list.machines.is_empty() {
        out.line("no machine starts agents for tasks: nexus task offer, in a repository");
    }
    for worker in list.machines {
        let machine = worker.machine;
        for Offer { folder, agent, most, free } in worker.offers {
            let asks = if free { ", which asks for nothing" } else { "" };
            out.line(&format!("{machine} starts {agent} in {folder}, {most} at a time{asks}"));
        }
        if let Some(most) = worker.tokens_a_day {
            let today = if worker.is_over_budget { "; today's are used up" } else { "" };
            out.line(&format!("{machine} gets tasks until it has used {most} tokens a day{today}"));
        }
    }
    Ok(Exit::Done)
}
