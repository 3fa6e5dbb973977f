//! The worker settings of machines: their repositories, labels and daily budgets.

use nexus_contract::workers::{Offer, PATH_WORKERS, Pause, WorkerList, WorkerRequest};
use nexus_node_format::time;

use crate::out::Out;
use crate::person::CallerArgs;
use crate::{Exit, Failure};

/// Applies the given settings, and shows those of all machines.
pub(crate) async fn change(
    caller: &CallerArgs,
    request: WorkerRequest,
    out: &mut Out,
) -> Result<Exit, Failure> {
    let request = WorkerRequest { by: caller.by(), ..request };
    let list: WorkerList = caller.local.node()?.post(PATH_WORKERS, &request).await?;
    if out.is_json() {
        out.value(&list);
        return Ok(Exit::Done);
    }
    if list.machines.is_empty() {
        out.line("No machine starts agents for tasks.");
        out.hint("run `nexus repo add` in a git repository to make this machine a worker");
    }
    let unused = unused_setting(&request, &list);
    for worker in list.machines {
        let machine = worker.machine;
        for Offer { folder, agent, most, free } in worker.offers {
            let asks = if free { ", without asking for approval" } else { "" };
            out.line(&format!(
                "{machine} starts {agent} for tasks in {folder}, up to {most} at a time{asks}."
            ));
        }
        if !worker.labels.is_empty() {
            let power = if worker.on_battery { ", and runs on its battery" } else { "" };
            out.line(&format!("{machine} has the labels {}{power}.", worker.labels.join(", ")));
        }
        for Pause { agent, until, why } in worker.pauses {
            let until = time::local_text(&until);
            out.line(&format!("{machine} has paused {agent} until {until}: {why}"));
        }
        for problem in worker.problems {
            out.line(&format!("{machine} has paused {problem}"));
        }
        if let Some(most) = worker.tokens_a_day {
            let state = if worker.is_over_budget { " It is used up." } else { "" };
            out.line(&format!("{machine} has a budget of {most} tokens a day.{state}"));
        }
    }
    if let Some(setting) = unused {
        out.warning(&format!("this machine is not a worker, so it starts no agents {setting}"));
        out.hint("to make it a worker, run `nexus repo add --max-agents 1` in a clone");
    }
    Ok(Exit::Done)
}

/// Describes the setting that a request has stored on a machine that is not a worker.
fn unused_setting(request: &WorkerRequest, list: &WorkerList) -> Option<&'static str> {
    list.machines.iter().find(|machine| machine.is_local && machine.offers.is_empty())?;
    if request.labels.iter().flatten().any(|label| !label.trim().is_empty()) {
        return Some("for tasks that need these labels");
    }
    request.tokens_a_day.is_some_and(|tokens| tokens > 0).then_some("that could use this budget")
}

#[cfg(test)]
mod tests {
    use nexus_contract::workers::WorkerView;

    use super::*;

    #[test]
    fn labels_and_budget_are_unused_only_if_this_machine_is_not_a_worker() {
        let is_unused = |request: &WorkerRequest, is_local: bool, offers: Vec<Offer>| {
            let machines = vec![WorkerView { is_local, offers, ..WorkerView::default() }];
            unused_setting(request, &WorkerList { machines }).is_some()
        };
        let labels = |label: &str| WorkerRequest {
            labels: Some(vec![label.to_owned()]),
            ..WorkerRequest::default()
        };
        let limit =
            |tokens| WorkerRequest { tokens_a_day: Some(tokens), ..WorkerRequest::default() };
        for request in [labels("gpu"), limit(100)] {
            assert!(is_unused(&request, true, Vec::new()));
            assert!(!is_unused(&request, true, vec![Offer::default()]));
            assert!(!is_unused(&request, false, Vec::new()));
        }
        for request in [labels(""), limit(0), WorkerRequest::default()] {
            assert!(!is_unused(&request, true, Vec::new()));
        }
    }
}
