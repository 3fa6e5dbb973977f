//! The list of all agents, grouped by state.

use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_contract::agents::AgentKind;
use nexus_contract::coding::SessionList;
use nexus_contract::directory::State;
use nexus_domain::tasks::is_in_project;
use nexus_node_coding::{SessionFilter, WatchTarget};
use nexus_node_format::time;
use nexus_node_tools::directory::{Agent, Directory, SESSIONS_DEFAULT};

use super::{badges, start};
use crate::address::{link, query_link};
use crate::markdown;
use crate::strings::{agents as strings, ui as words};
use crate::ui::{self, lucide};
use crate::view::View;
use crate::visit::Visit;

/// The maximum number of agents on a project's page.
const PROJECT_ROWS_MAX: usize = 20;
/// The maximum length of an agent's last line.
const LAST_LINE_CHARS_MAX: usize = 120;
/// The groups, with their HTML ids.
const GROUPS: [(State, &str); 5] = [
    (State::Waiting, "agents-waiting"),
    (State::Working, "agents-working"),
    (State::Idle, "agents-idle"),
    (State::Asleep, "agents-asleep"),
    (State::Ended, "agents-ended"),
];

/// `/agents`
pub(super) async fn view(visit: &Visit<'_>) -> Result<View, ApiError> {
    visit.follow(WatchTarget::Runs);
    let address = visit.address;
    let kind = address.get("agent").and_then(|agent| agent.parse::<AgentKind>().ok());
    let limit = address.get("limit").and_then(|limit| limit.parse::<usize>().ok());
    let limit = limit.unwrap_or(SESSIONS_DEFAULT).max(1);
    let (mut agents, found) = load(visit, kind, limit).await?;
    let machine = address.get("machine");
    let text = address.get("words").map(str::to_lowercase);
    agents.retain(|agent| {
        kind.is_none_or(|kind| kind.id() == agent.kind)
            && machine.is_none_or(|machine| machine == agent.machine)
            && text.as_deref().is_none_or(|text| mentions(agent, text))
    });
    let shown = agents.partition_point(|agent| agent.state < State::Ended).saturating_add(limit);
    let has_more = found.more || agents.len() > shown;
    agents.truncate(shown);
    let profiles =
        visit.node().context.cluster.read_local(|view| nexus_domain::profiles::all(view));
    let profiles = profiles.unwrap_or_default();
    let is_filtered = kind.is_some() || machine.is_some() || text.is_some();
    let is_waiting =
        found.machines.iter().any(|machine| machine.is_this && machine.trouble.is_some());
    if is_waiting {
        visit.note_incomplete();
    }
    let body = html! {
        @if agents.is_empty() && is_waiting {
            (ui::empty(lucide::LuBot, strings::unknown(), strings::unknown_help(), &html! {}))
        } @else if agents.is_empty() { (empty(visit, is_filtered)) }
        @for (state, id) in GROUPS { (group(&agents, state, id)) }
        div.agents-foot #agents-foot {
            @if has_more {
                @let limit = limit.saturating_mul(5).to_string();
                a.button href=(address.with(&[("limit", limit.as_str())])) { (strings::older()) }
            }
            (omissions(&found))
        }
        (start::dialog(&found, &profiles))
    };
    let button = html! {
        button.primary type="button" popovertarget="start" data-key="c" {
            (ui::icon(lucide::LuPlus)) (words::start_agent()) (ui::key("C"))
        }
    };
    let view = View::new(strings::title(), body).actions(button).full_width();
    Ok(if agents.is_empty() && !is_filtered { view } else { view.toolbar(filters(visit, &found)) })
}

/// Renders the agents that work in a project; `None` if there are none.
pub(crate) async fn rows_in_project(
    visit: &Visit<'_>,
    project: &str,
) -> Result<Option<Markup>, ApiError> {
    let (mut agents, _) = Box::pin(load(visit, None, SESSIONS_DEFAULT)).await?;
    agents.retain(|agent| {
        agent.task.as_ref().is_some_and(|task| task.project.eq_ignore_ascii_case(project))
            || is_in_project(&agent.folder, project)
    });
    agents.truncate(PROJECT_ROWS_MAX);
    let rows = || html! { ul.rows.boxed { @for agent in &agents { (row(agent, true)) } } };
    Ok((!agents.is_empty()).then(rows))
}

async fn load(
    visit: &Visit<'_>,
    agent: Option<AgentKind>,
    limit: usize,
) -> Result<(Vec<Agent>, SessionList), ApiError> {
    let node = visit.node();
    let filter = SessionFilter { agent, limit, ..SessionFilter::default() };
    let found = Box::pin(node.agents.lists.list_all(visit.person, &filter)).await;
    Ok((Directory::load(&node.context)?.list(&found, &node.name())?, found))
}

/// Returns whether an agent's row or folder has a lower-case text.
fn mentions(agent: &Agent, text: &str) -> bool {
    let texts = [&agent.name, &agent.title, &agent.last_line, &agent.folder];
    texts.into_iter().chain(&agent.branch).any(|it| it.to_lowercase().contains(text.trim()))
}

fn group(agents: &[Agent], state: State, id: &str) -> Markup {
    let own: Vec<_> = agents.iter().filter(|agent| agent.state == state).collect();
    let tone = badges::tone(state);
    html! {
        @if !own.is_empty() {
            section id=(id) {
                h2.group-head {
                    span.dot.agents-ended-dot[state == State::Ended].(tone.class()) {}
                    (badges::label(state)) " " span.muted { (own.len()) }
                }
                ul.rows { @for agent in &own { (row(agent, false)) } }
            }
        }
    }
}

fn row(agent: &Agent, with_state: bool) -> Markup {
    let last_line = markdown::plain(&agent.last_line, LAST_LINE_CHARS_MAX);
    html! {
        li.row.agent-row id=(format!("agent-{}", agent.id)) data-row {
            (ui::avatar(&agent.kind, &agent.name))
            a.row-title href=(link(&["agents", &agent.locator])) { (ui::text(&agent.name)) }
            span.row-detail {
                @if !agent.title.is_empty() { span.agent-title { (ui::text(&agent.title)) } " " }
                @if !last_line.is_empty() { span.agent-last-line { (ui::text(&last_line)) } }
            }
            span.row-meta {
                @if with_state { (badges::state(agent.state)) }
                @if let Some(task) = &agent.task {
                    a.chip.desktop-only href=(link(&["tasks", &task.id.to_string()])) {
                        (strings::task(task.id))
                    }
                }
                (badges::chips(agent))
                (ui::time(&time::text(agent.active_at)))
            }
        }
    }
}

fn filters(visit: &Visit<'_>, found: &SessionList) -> Markup {
    let value = |name| visit.address.get(name).unwrap_or_default();
    html! {
        form.agents-filters #agents-filters method="get" action="/agents" role="search" {
            input name="words" type="search" value=(value("words")) dir="auto" autocomplete="off"
                aria-label=(strings::filter()) placeholder=(strings::filter());
            select name="agent" aria-label=(strings::kind()) data-submit {
                option value="" { (strings::all_kinds()) }
                @for kind in AgentKind::ALL.into_iter().chain([AgentKind::Acp]) {
                    option value=(kind.id()) selected[kind.id() == value("agent")] {
                        (badges::kind_name(kind))
                    }
                }
            }
            @if found.machines.len() > 1 {
                select name="machine" aria-label=(strings::machine()) data-submit {
                    option value="" { (strings::all_machines()) }
                    @for machine in &found.machines {
                        option value=(machine.name) selected[machine.name == value("machine")] {
                            (ui::isolated(&machine.name))
                        }
                    }
                }
            }
            noscript { button { (strings::apply()) } }
        }
    }
}

fn empty(visit: &Visit<'_>, is_filtered: bool) -> Markup {
    if !is_filtered {
        let start = html! { button type="button" popovertarget="start" { (words::start_agent()) } };
        return ui::empty(lucide::LuBot, strings::none(), strings::none_help(), &start);
    }
    let actions = html! {
        a.button href="/agents" { (strings::clear_filters()) }
        @if let Some(text) = visit.address.get("words") {
            a.button href=(query_link(&["search"], &[("q", text)])) { (strings::search_sessions()) }
        }
    };
    ui::empty(lucide::LuSearch, strings::no_match(), strings::no_match_help(), &actions)
}

/// Renders the reasons why the list may be incomplete.
fn omissions(found: &SessionList) -> Markup {
    html! {
        @for machine in found.machines.iter().filter(|machine| machine.trouble.is_some()) {
            @let name = ui::isolated(&machine.name);
            p {
                @if machine.is_refused {
                    (strings::not_permitted(name)) " "
                    a href="/permissions" { (strings::request_access()) }
                } @else if let Some(as_of) = &machine.as_of {
                    (strings::unreachable_cached(name)) " " (ui::time(as_of))
                } @else {
                    (strings::unreachable(name))
                }
            }
        }
        @for machine in &found.machines {
            @for open in &machine.unprompted {
                p { (strings::unprompted(ui::isolated(&open.name()), ui::isolated(&machine.name))) }
            }
        }
        @for reason in &found.left_out { p { (crate::reasons::render(reason)) } }
    }
}
