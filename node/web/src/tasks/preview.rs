//! The note in a task's form that says who will get the task, and when a schedule runs.
//! `preview.js` loads it again, from `/tasks?preview=yes`, when a field changes.

use std::collections::BTreeMap;

use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_contract::agents::AgentKind;
use nexus_node_core::errors::read_failed;
use nexus_node_tools::work::schedules;
use nexus_node_tools::work::tasks::overview::{self, Choices};

use super::schedule;
use crate::reasons;
use crate::strings::tasks::plans as strings;
use crate::strings::ui as words;
use crate::ui::{self, Tone};
use crate::view::View;
use crate::visit::Visit;

/// The fields of a form that decide who gets its task.
#[derive(Debug, Default)]
struct Fields<'a> {
    mode: &'a str,
    project: &'a str,
    assignee: Option<&'a str>,
    machine: Option<&'a str>,
    agent: Option<&'a str>,
    model: Option<&'a str>,
    profile: Option<&'a str>,
}

/// Renders the note for a form's defaults. Without a mode, it names no recipient.
pub(super) fn initial(choices: &Choices, mode: &str, project: &str) -> Markup {
    let fields = Fields { mode, project, ..Fields::default() };
    html! { div.task-preview aria-live="polite" { (note(choices, &fields, None)) } }
}

/// Renders the note for the fields in the URL.
pub(super) async fn view(visit: &Visit<'_>) -> Result<View, ApiError> {
    let choices = visit.node().cluster.read_local(|view| overview::choices(view));
    let get = |name: &str| visit.address.get(name).map(str::trim).filter(|it| !it.is_empty());
    let fields = Fields {
        mode: get("mode").unwrap_or_default(),
        project: get("project").unwrap_or_default(),
        assignee: get("assignee"),
        machine: get("machine"),
        agent: get("agent"),
        model: get("model"),
        profile: get("profile"),
    };
    let zone = get("time_zone").or_else(|| get("browser_zone")).unwrap_or("UTC");
    let every = if fields.mode != "todo" { get("every") } else { None };
    let times = every.map(|every| next_runs(visit, every, zone));
    let mut body = note(&choices.map_err(read_failed)?, &fields, times);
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

fn note(choices: &Choices, fields: &Fields<'_>, times: Option<Markup>) -> Markup {
    if fields.mode.is_empty() {
        return times.map(|times| ui::callout(Tone::Neutral, &times)).unwrap_or_default();
    }
    let (tone, text) = recipient(choices, fields);
    let is_planned = fields.mode == "plan" && tone == Tone::Neutral;
    let body = html! {
        p { (text) @if is_planned { " " (strings::plans_first()) } }
        (times.unwrap_or_default())
    };
    ui::callout(tone, &body)
}

/// Says who gets a task, by the rules of "Assignment" in the task reference.
fn recipient(choices: &Choices, fields: &Fields<'_>) -> (Tone, String) {
    let is_added = choices.repositories.iter().any(|it| it.eq_ignore_ascii_case(fields.project));
    if fields.mode == "todo" {
        return (Tone::Neutral, strings::goes_nowhere().to_owned());
    }
    if fields.mode == "plan" && !is_added {
        return (Tone::Attention, strings::plan_needs_repository().to_owned());
    }
    if let Some(name) = fields.assignee {
        return (Tone::Neutral, strings::goes_to(ui::isolated(name)));
    }
    let waits = workers(choices, fields, true).map(strings::workers_offline);
    let workers = workers(choices, fields, false);
    let project = ui::isolated(fields.project);
    if is_added || fields.machine.or(fields.agent).or(fields.model).or(fields.profile).is_some() {
        return match workers {
            Some(workers) if project.is_empty() => (Tone::Neutral, strings::goes_to(workers)),
            Some(workers) => (Tone::Neutral, strings::goes_to_worker(workers, project)),
            None => (Tone::Attention, waits.unwrap_or_else(|| strings::no_worker().to_owned())),
        };
    }
    let first = if project.is_empty() {
        strings::goes_to_open_agent().to_owned()
    } else {
        strings::goes_to_agent_in(project)
    };
    (Tone::Attention, format!("{first} {}", workers.map(strings::otherwise).unwrap_or_default()))
}

/// Names the online or the offline workers that can take a task, grouped by agent.
fn workers(choices: &Choices, fields: &Fields<'_>, is_offline: bool) -> Option<String> {
    let mut by_agent = BTreeMap::<String, Vec<String>>::new();
    for (machine, config) in &choices.workers {
        if choices.offline.contains(machine) != is_offline {
            continue;
        }
        let Some(offer) = config.offer_for(fields.project) else { continue };
        let agent = fields.agent.unwrap_or(&offer.agent);
        if fields.machine.is_none_or(|it| it == machine) && offer.agents().any(|it| it == agent) {
            let kind = AgentKind::ALL.into_iter().find(|kind| kind.id() == agent);
            let name = fields.profile.or(kind.map(AgentKind::name)).unwrap_or(agent);
            by_agent.entry(ui::isolated(name)).or_default().push(ui::isolated(machine));
        }
    }
    let names: Vec<_> = by_agent
        .into_iter()
        .map(|(agent, machines)| strings::agent_on(agent, machines.join(strings::or())))
        .collect();
    (!names.is_empty()).then(|| names.join(strings::or()))
}

#[cfg(test)]
mod tests {
    use nexus_domain::command::board::Offer;
    use nexus_domain::tasks::WorkerConfig;

    use super::*;

    #[test]
    fn offline_worker_is_named_only_if_the_task_waits_for_it() {
        let offer = Offer { project: "shop".into(), agent: "codex".into(), ..Offer::default() };
        let config = WorkerConfig { offers: vec![offer], ..WorkerConfig::default() };
        let choices = Choices {
            repositories: ["shop".to_owned()].into(),
            workers: ["desk", "lap"].map(|name| (name.to_owned(), config.clone())).into(),
            offline: ["lap".to_owned()].into(),
            ..Choices::default()
        };
        let fields = Fields { mode: "start", project: "shop", ..Fields::default() };
        let (_, text) = recipient(&choices, &fields);
        assert!(text.contains("on desk gets") && !text.contains("lap"), "{text}");
        let (_, text) = recipient(&choices, &Fields { machine: Some("lap"), ..fields });
        assert!(text.contains("on lap is back online"), "{text}");
    }
}
