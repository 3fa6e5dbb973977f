//! The note in a task's form that says who will get the task, and when a schedule runs.
//! `preview.js` loads it again, from `/tasks?preview=yes`, when a field changes.

use std::collections::BTreeMap;

use maud::{Markup, html};
use nexus_contract::agents::AgentKind;
use nexus_contract::board::{Wait, WorkerWait};
use nexus_contract::{ApiError, board};
use nexus_domain::command::board::{Placement, Plan};
use nexus_domain::tasks::{self, DryRun, Person};
use nexus_node_core::errors::{read_failed, write_failed};
use nexus_node_core::names;
use nexus_node_tools::work::schedules;
use nexus_node_tools::work::tasks::convert_wait;
use nexus_raft::ProposeError;

use super::schedule;
use crate::strings::tasks::plans as strings;
use crate::strings::ui as words;
use crate::ui::{self, Tone};
use crate::view::View;
use crate::visit::Visit;
use crate::{error, reasons};

/// The fields of a form that decide who gets its task.
#[derive(Debug)]
struct Fields<'a> {
    mode: &'a str,
    project: &'a str,
    assignee: Option<&'a str>,
    placement: board::Placement,
}

impl Fields<'_> {
    /// Returns a task with these fields. Its texts do not affect who gets it.
    fn plan(&self) -> Plan {
        let board::Placement { agent, model, machine, profile, needs } = self.placement.clone();
        let title = words::new_task().to_owned();
        Plan {
            criteria: vec![title.clone()],
            title,
            project: names::composed(self.project),
            owner: self.assignee.map(|name| name.trim_start_matches('@').to_owned()),
            placement: Some(Placement { agent, model, machine, profile, needs: Some(needs) }),
            is_planned: Some(self.mode == "plan"),
            ..Plan::default()
        }
    }
}

/// Renders the note for a form's defaults. Without a mode, it names no recipient.
pub(super) fn initial(
    visit: &Visit<'_>,
    mode: &str,
    project: &str,
    placement: board::Placement,
) -> Markup {
    // No field edits the labels of a to-do, but they decide who gets it.
    let labels = placement.needs.join(",");
    let fields = Fields { mode, project, assignee: None, placement };
    html! {
        @if !labels.is_empty() { (ui::hidden("labels", &labels)) }
        div.task-preview aria-live="polite" { (note(visit, &fields, None)) }
    }
}

/// Renders the note for the fields in the URL.
pub(super) async fn view(visit: &Visit<'_>) -> Result<View, ApiError> {
    let get = |name: &str| visit.address.get(name).map(str::trim).filter(|it| !it.is_empty());
    let labels = get("labels").unwrap_or_default().split_terminator(',');
    let fields = Fields {
        mode: get("mode").unwrap_or_default(),
        project: get("project").unwrap_or_default(),
        assignee: get("assignee"),
        placement: board::Placement {
            agent: get("agent").map(str::to_owned),
            model: get("model").map(str::to_owned),
            machine: get("machine").map(str::to_owned),
            profile: get("profile").map(str::to_owned),
            needs: labels.map(str::to_owned).collect(),
        },
    };
    let zone = get("time_zone").or_else(|| get("browser_zone")).unwrap_or("UTC");
    let every = if fields.mode == "todo" { None } else { get("every") };
    let times = every.map(|every| next_runs(visit, every, zone));
    let mut body = note(visit, &fields, times);
    if !["", "todo"].contains(&fields.mode)
        && let Some(branch) =
            visit.node().agents.repos.registry.unshared_branch(fields.project).await
    {
        let text = html! { p { (strings::unshared_commits(ui::isolated(&branch))) } };
        body = html! { (body) (ui::callout(Tone::Attention, &text)) };
    }
    Ok(View::new(words::new_task(), body))
}

fn next_runs(visit: &Visit<'_>, every: &str, zone: &str) -> Markup {
    match schedules::preview(&visit.node().context, every, Some(zone)) {
        Ok(next) => html! {
            p { (strings::next_runs_in(ui::isolated(zone))) }
            (schedule::times(&next, zone))
        },
        Err(error) => html! {
            p.error { (strings::invalid_schedule()) }
            p { (reasons::render(&error.describe(|_| None))) }
        },
    }
}

fn note(visit: &Visit<'_>, fields: &Fields<'_>, times: Option<Markup>) -> Markup {
    if fields.mode.is_empty() {
        return times.map(|times| ui::callout(Tone::Neutral, &times)).unwrap_or_default();
    }
    if fields.mode == "todo" {
        return ui::callout(Tone::Neutral, &html! { p { (strings::goes_nowhere()) } });
    }

    let (tone, text) = match ask_scheduler(visit, fields) {
        Ok((found, wait)) => {
            let (tone, text) = recipient(fields, &found, wait.as_ref());
            let is_planned = fields.mode == "plan" && tone == Tone::Neutral;
            (tone, html! { p { (text) @if is_planned { " " (strings::plans_first()) } } })
        }
        Err(refusal) => (Tone::Attention, error::render(&refusal, visit.address)),
    };
    ui::callout(tone, &html! { (text) (times.unwrap_or_default()) })
}

/// Returns the task as it would be after its creation, and the reason why it would wait.
fn ask_scheduler(
    visit: &Visit<'_>,
    fields: &Fields<'_>,
) -> Result<(DryRun, Option<Wait>), ApiError> {
    let cluster = &visit.node().cluster;
    let person = Person { id: visit.person, node: cluster.node() };
    let read = cluster.read_local(|view| {
        let found = match tasks::dry_run(view, person, &fields.plan())? {
            Ok(found) => found,
            Err(rejection) => return Ok(Err(rejection)),
        };
        let wait = found.waiting.clone().map(|it| convert_wait(view, &found.workflow, it));
        let wait = wait.transpose()?;
        Ok(Ok((found, wait)))
    });
    let refused = |rejection| write_failed("create_task", ProposeError::Rejected(rejection));
    read.map_err(read_failed)?.map_err(refused)
}

/// Puts the scheduler's answer into words.
fn recipient(fields: &Fields<'_>, found: &DryRun, wait: Option<&Wait>) -> (Tone, Markup) {
    let neutral = |text: String| (Tone::Neutral, html! { (text) });
    if let Some(name) = fields.assignee {
        return wait.map_or_else(|| neutral(strings::goes_to(ui::isolated(name))), waiting);
    }

    let project = ui::isolated(&found.workflow.project);
    let has_project = !found.workflow.project.is_empty();
    let workers = workers(found, fields.placement.profile.as_deref());

    let suits_open_agent = match wait {
        Some(Wait::Worker(WorkerWait::UnknownProject { .. })) => false,
        // The other reasons about workers do not stop an open agent.
        None | Some(Wait::Worker(_)) => !found.needs_worker,
        Some(_) => false,
    };
    if suits_open_agent {
        let first = if has_project {
            strings::goes_to_agent_in(project)
        } else {
            strings::goes_to_open_agent().to_owned()
        };
        let otherwise = workers.map(strings::otherwise).unwrap_or_default();
        return (Tone::Attention, html! { (first) " " (otherwise) });
    }

    match (wait, workers) {
        (Some(wait), _) => waiting(wait),
        (None, Some(workers)) if has_project => neutral(strings::goes_to_worker(workers, project)),
        (None, Some(workers)) => neutral(strings::goes_to(workers)),
        (None, None) => (Tone::Attention, html! { (strings::no_worker()) }),
    }
}

/// Says that a task will wait, and why.
fn waiting(wait: &Wait) -> (Tone, Markup) {
    // The sentences for these reasons have a command with the task's id. A new task has no id yet.
    let is_about_saved_task = matches!(
        wait,
        Wait::Declined { .. }
            | Wait::Worker(
                WorkerWait::NoProject { .. }
                    | WorkerWait::UnknownProject { .. }
                    | WorkerWait::UnknownMachine { .. }
                    | WorkerWait::UnknownAgent { .. }
                    | WorkerWait::AssigneeLimit
            )
    );
    let lacks_worker = matches!(wait, Wait::Worker(cause) if *cause != WorkerWait::AssigneeLimit);
    let text = html! {
        @if lacks_worker { (strings::no_worker()) } @else { (strings::will_wait()) }
        @if !is_about_saved_task { " " (ui::sentence(&reasons::wait("", wait))) }
    };
    (Tone::Attention, text)
}

/// Names the workers that can take a task now, grouped by agent.
fn workers(found: &DryRun, profile: Option<&str>) -> Option<String> {
    let mut by_agent = BTreeMap::<String, Vec<String>>::new();
    for (machine, agent) in &found.workers {
        let kind = AgentKind::ALL.into_iter().find(|kind| kind.id() == agent);
        let name = profile.or(kind.map(AgentKind::name)).unwrap_or(agent);
        by_agent.entry(ui::isolated(name)).or_default().push(ui::isolated(machine));
    }
    let mut names = Vec::new();
    for (agent, mut machines) in by_agent {
        machines.sort();
        names.push(strings::agent_on(agent, machines.join(strings::or())));
    }
    (!names.is_empty()).then(|| names.join(strings::or()))
}
