//! `nexus recover` while a node runs whose data conflicts with another machine's.

use nexus_node_cli::conflict::{self, Plan, Step};
use nexus_node_cli::out::Out;
use nexus_node_cli::pause::Pause;
use nexus_node_cli::{Exit, Failure};
use nexus_node_config::Folder;
use serde_json::json;

use super::{
    LockedFolder, NewCluster, RecoverArgs, STOP_FIRST, print_repositories, rebuild, summarize,
};

/// Ends a running node's conflict in favour of its data.
pub(super) async fn run(
    args: &RecoverArgs,
    folder: &Folder,
    plan: &Plan,
    out: &mut Out,
) -> Result<Exit, Failure> {
    if !args.yes {
        if out.is_json() {
            out.value(&json!({"done": false, "plan": plan}));
        } else {
            out.line(&conflict::describe(plan));
        }
        return Ok(Exit::Done);
    }
    conflict::warnings(plan).iter().for_each(|warning| out.warning(warning));
    let mut new_cluster = None;
    match plan.step {
        Step::Invite => {}
        Step::Remove => {
            conflict::remember(folder, plan)?;
            conflict::remove_other_side(folder, plan).await?;
        }
        Step::NewCluster => {
            let pause = Pause::begin(folder).await?;
            let mut locked = LockedFolder::open(&args.target, STOP_FIRST)?;
            let survey = summarize(&locked).await?;
            let (recovered, aside) = rebuild(&mut locked, &survey, args.drop_tail, out).await?;
            conflict::remember(folder, plan)?;
            let made = NewCluster::recovered(&recovered, aside, folder.path());
            if !out.is_json() {
                print_repositories(out, &locked.data_flag, &made.repositories);
            }
            new_cluster = Some(made);
            drop(locked);
            pause.end().await?;
        }
    }
    let rejoins = conflict::invite(folder, plan).await?;
    if out.is_json() {
        out.value(&json!({"done": true, "plan": plan, "newCluster": new_cluster, "join": rejoins}));
    } else {
        conflict::show(&rejoins, out);
    }
    Ok(Exit::Done)
}
