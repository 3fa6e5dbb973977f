//! Words the forecasts of what follows if a machine goes offline. No other code may promise that
//! one can.

use nexus_contract::board::{Wait, WorkerWait};
use nexus_contract::http::{
    ClusterView, IfOffline, MemberState, MemberView, OfflineOutcome, TaskFate,
};

use crate::join_names;
use crate::waiting::describe_wait;

/// The machines that are online, sorted by their forecasts.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Tolerance<'a> {
    /// Writes continue without any one of these.
    pub free: Vec<&'a str>,
    /// Writes continue without one of these only after an announced sleep or shutdown.
    pub must_announce: Vec<&'a str>,
    /// Writes stop without any one of these.
    pub needed: Vec<&'a str>,
    /// Writes continue without one of these, but not all of its tasks do.
    pub with_waiting_tasks: Vec<&'a str>,
}

impl<'a> Tolerance<'a> {
    /// Sorts the machines; `None` if there is only one, or no forecast can be trusted.
    pub fn of(view: &'a ClusterView) -> Option<Self> {
        let has_problem = !view.problems.is_empty() || !view.outdated.is_empty();
        if view.members.len() < 2 || view.stale == Some(true) || has_problem {
            return None;
        }

        let mut sorted = Self::default();
        for (name, IfOffline { sleeps, vanishes }) in forecasts(view) {
            match (sleeps.writes_continue, vanishes.writes_continue) {
                (_, true) => sorted.free.push(name),
                (true, false) => sorted.must_announce.push(name),
                (false, false) => sorted.needed.push(name),
            }
            let resumes = |fate: &TaskFate| matches!(fate, TaskFate::Resumes { .. });
            if sleeps.writes_continue && !sleeps.tasks.iter().all(|task| resumes(&task.fate)) {
                sorted.with_waiting_tasks.push(name);
            }
        }
        (sorted != Self::default()).then_some(sorted)
    }

    /// Returns the machines whose crash would block writes.
    pub fn critical(&self) -> Vec<&'a str> {
        [self.needed.as_slice(), &self.must_announce].concat()
    }
}

fn forecasts(view: &ClusterView) -> impl Iterator<Item = (&str, &IfOffline)> {
    fn named(member: &MemberView) -> Option<(&str, &IfOffline)> {
        Some((&member.name, member.if_offline.as_ref()?))
    }
    view.members.iter().filter_map(named)
}

/// Returns whether a machine that counts as online does not answer. Only it has a forecast then.
pub fn is_unsettled(view: &ClusterView) -> bool {
    view.members.iter().any(|member| member.state == MemberState::Up && member.is_silent())
}

/// Says in a sentence or two which machines can go offline.
pub fn describe_tolerance(view: &ClusterView) -> Option<String> {
    if is_unsettled(view) {
        return None;
    }
    let tolerance = Tolerance::of(view)?;
    if let Some(away) = view.away.as_deref().filter(|away| tolerance.needed == [*away]) {
        let until = view.away_until.as_deref().map(crate::time::local_text);
        let until = until.map(|until| format!(", at least until {until}")).unwrap_or_default();
        return Some(format!(
            "{away} keeps the vote for a trip{until}, also while it sleeps. To end that, run \
             `nexus machine away --cancel` on {away}."
        ));
    }

    let Tolerance { free, must_announce, needed, with_waiting_tasks } = &tolerance;
    let critical = join_names(&tolerance.critical(), "and");
    let waiting = join_names(with_waiting_tasks, "or");
    let writes = if needed.is_empty() && must_announce.is_empty() {
        if !with_waiting_tasks.is_empty() {
            return Some(format!(
                "Writes continue if any one goes offline, but tasks would wait for {waiting}."
            ));
        }
        "Any one can go offline.".to_owned()
    } else if needed.is_empty() {
        let machines = join_names(must_announce, "or");
        format!("Writes stop only if {machines} goes offline unexpectedly.")
    } else if free.is_empty() || !with_waiting_tasks.is_empty() {
        format!("{critical} must stay online.")
    } else {
        format!("{} can go offline, but {critical} must stay online.", join_names(free, "or"))
    };

    if with_waiting_tasks.is_empty() {
        return Some(writes);
    }
    Some(format!("{writes} Tasks would wait for {waiting}."))
}

/// Returns the lines that answer "if it goes offline" for each machine. Without `all`, machines
/// without tasks are left out.
pub fn describe_machines(view: &ClusterView, all: bool) -> Vec<String> {
    let mut lines = Vec::new();
    if Tolerance::of(view).is_none() {
        return lines;
    }

    for (name, IfOffline { sleeps, vanishes }) in forecasts(view) {
        if !all && sleeps.tasks.is_empty() {
            continue;
        }
        let cases = if sleeps == vanishes {
            vec![("goes offline", sleeps)]
        } else {
            vec![("sleeps or shuts down", sleeps), ("goes offline unexpectedly", vanishes)]
        };
        for (case, outcome) in cases {
            let writes = if outcome.writes_continue { "continue" } else { "stop" };
            lines.push(format!("If {name} {case}, writes {writes}."));
            lines.extend(describe_tasks(name, outcome));
        }
    }
    lines
}

/// Says what continues elsewhere after the answering machine has shut down; `None` if nothing does.
pub fn describe_shutdown(view: &ClusterView) -> Option<String> {
    Tolerance::of(view)?;
    let (_, own) = forecasts(view).find(|(name, _)| *name == view.node)?;
    let others: Vec<_> = forecasts(view).filter(|(name, _)| *name != view.node).collect();
    if !own.sleeps.writes_continue || others.is_empty() {
        return None;
    }

    let names: Vec<_> = others.iter().map(|(name, _)| *name).collect();
    let names = join_names(&names, "and");
    let mut lines =
        vec![format!("The cluster continues on {names}, with its meetings and schedules.")];
    lines.extend(describe_tasks(&view.node, &own.sleeps));
    for (name, other) in others {
        let tasks = other.sleeps.tasks.iter();
        lines.extend(tasks.map(|task| format!("  - task {} continues on {name}", task.id)));
    }
    lines.push("To pause all your work there too, run `nexus pause` on one of them.".to_owned());
    Some(lines.join("\n"))
}

fn describe_tasks(machine: &str, outcome: &OfflineOutcome) -> Vec<String> {
    let describe = |id: &str, fate: &TaskFate| match fate {
        TaskFate::Resumes { on } => format!("resumes on {on}"),
        TaskFate::Waits { waiting_for: Some(Wait::Worker(WorkerWait::Offline { machines })) } => {
            let machines: Vec<_> = machines.iter().map(String::as_str).collect();
            format!("then waits until {} is online", join_names(&machines, "or"))
        }
        TaskFate::Waits { waiting_for: Some(wait) } => {
            format!("then waits, and will show: \"{}\"", describe_wait(id, wait))
        }
        TaskFate::Waits { waiting_for: None } => "then waits".to_owned(),
        TaskFate::Stays => format!("waits for its agent on {machine}"),
        TaskFate::Blocked => "cannot move".to_owned(),
    };
    let lines = outcome.tasks.iter();
    lines.map(|task| format!("  - task {} {}", task.id, describe(&task.id, &task.fate))).collect()
}

/// States the rule of a cluster with one voter.
pub fn describe_always_on(name: &str) -> String {
    format!(
        "Keep {name} on: it has the vote whenever it is online. To choose another machine, run \
         `nexus machine always-on NAME`."
    )
}
