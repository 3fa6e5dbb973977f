//! The page that lists the coding agents and sessions of all machines, and starts new ones.

mod actions;
mod approval;
mod permissions;
mod session;
mod target;
pub(crate) mod usage;

use std::collections::BTreeSet;

pub(crate) use actions::answer_request;
pub(crate) use actions::submit_list;
pub(crate) use actions::submit_session;
pub(crate) use approval::approval_card;
pub(crate) use approval::resolved_approvals;
use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_contract::agents::{Agent, AgentKind, Run, RunStatus, Session, SessionStatus};
use nexus_contract::coding::{AgentMachine, SearchResult, SessionList};
use nexus_node_coding::{SessionFilter, WatchTarget};
use nexus_node_format::time;
pub(crate) use permissions::access_request;
pub(crate) use session::changes;
pub(crate) use session::one;
use target::Target;
pub(crate) use usage::usage;

use crate::address::{link, query_link};
use crate::layout::View;
use crate::ui;
use crate::visit::Visit;

/// The default number of sessions in the list.
const SESSIONS_DEFAULT: usize = 100;
/// The maximum number of folders to suggest for a new session.
const FOLDERS_MAX: usize = 12;

/// The permission modes: form value and label.
const PERMISSION_MODES: [(&str, &str); 3] =
    [("read", "read"), ("edit", "edit files in the folder"), ("full", "everything")];

/// `/agents`
pub(crate) async fn list(visit: &Visit<'_>) -> Result<View, ApiError> {
    visit.follow(WatchTarget::Runs);
    let chosen = visit.address.get("agent").and_then(|agent| agent.parse::<AgentKind>().ok());
    let words = visit.address.get("words").map(str::to_owned);
    let agents = &visit.node().agents;
    let limit = visit
        .address
        .get("limit")
        .and_then(|it| it.parse().ok())
        .unwrap_or(SESSIONS_DEFAULT)
        .max(1);
    let wanted = SessionFilter { agent: chosen, limit, ..SessionFilter::default() };
    let found = agents.lists.list_all(visit.person, &wanted).await;
    let hits = match &words {
        Some(words) => Some(agents.lists.search(visit.person, words, chosen, limit).await),
        None => None,
    };
    let omitted = omitted(visit, limit, &found, hits.as_ref());
    let hits = hits.map(|result| result.hits);
    let grants = visit.node().agents.grants.list()?;
    let section = ["agents"];
    let mut choices = vec![("", link(&section), "All")];
    let of = |agent: AgentKind| query_link(&section, &[("agent", agent.id())]);
    choices.extend(AgentKind::ALL.map(|agent| (agent.id(), of(agent), agent.name())));
    let here = visit.node().name();
    let body = html! {
        div.head {
            h1 { "Sessions" }
            (ui::filter_links("Filter", chosen.map_or("", AgentKind::id), &choices))
        }
        div.tiles { @for machine in &found.machines { (machine_card(machine)) } }
        p { a href=(link(&["agents", "usage"])) { "Usage: tokens and time" } }
        (new_session_form(&found))
        (permissions::grants(&grants, &found))
        (active_runs(&found))
        form.search method="get" action="/agents" role="search" {
            input name="words" type="search" value=(words.as_deref().unwrap_or_default())
                aria-label="Search sessions" placeholder="Search messages in sessions";
            button { "Search" }
        }
        @match &hits {
            Some(hits) => {
                h2 { (ui::count(hits.len().try_into().unwrap_or(u64::MAX), "result")) }
                @if hits.is_empty() { p.empty { "No matches." } }
                ul.cards {
                    @for hit in hits {
                        li {
                            a.title href=(Target::of_session(&hit.session, &here)) {
                                bdi { (hit.session.title) }
                            }
                            (ui::user_text(&hit.text))
                            (session_details(&hit.session, &here))
                        }
                    }
                }
            }
            None => (sessions(&found.sessions, &here)),
        }
        (omitted)
    };
    Ok(View::new("Sessions", body))
}

/// Renders a note on omitted sessions, with a link to a longer list.
fn omitted(
    visit: &Visit<'_>,
    limit: usize,
    list: &SessionList,
    search: Option<&SearchResult>,
) -> Markup {
    let (more, left_out) = search.map_or((list.more, &list.left_out), |it| (it.more, &it.left_out));
    let unsearched = search.iter().flat_map(|it| &it.machines).filter(|it| it.trouble.is_some());
    let limit = limit.saturating_mul(5).to_string();
    let kept = ["agent", "words"].into_iter().filter_map(|it| Some((it, visit.address.get(it)?)));
    let query: Vec<_> = kept.chain([("limit", limit.as_str())]).collect();
    html! {
        @for why in left_out { p.quiet { (why) "." } }
        @for machine in unsearched { p.quiet { (machine.name) " was not searched." } }
        @if more { p { a href=(query_link(&["agents"], &query)) { "Show older sessions" } } }
    }
}

/// Renders the card of a machine and its agents.
fn machine_card(machine: &AgentMachine) -> Markup {
    html! {
        section.card id=(format!("agents-{}", machine.name)) aria-label=(machine.name) {
            b { (machine.name) }
            @if let Some(trouble) = &machine.trouble {
                p.quiet {
                    (trouble)
                    @if let Some(as_of) = &machine.as_of {
                        ". Its data is from " (ui::time(as_of))
                    }
                    "."
                }
                @if machine.is_refused {
                    form method="post" action="/agents" {
                        input type="hidden" name="machine" value=(machine.name);
                        button name="do" value="ask" { "Request access" }
                    }
                }
            }
            @if machine.trouble.is_none() && !machine.agents.iter().any(|agent| agent.installed) {
                p.quiet { "Claude Code, Codex and Cursor are not installed on this machine." }
            }
            (permissions::remote_access(machine))
            ul.plain {
                @for agent in machine.agents.iter().filter(|agent| agent.installed) {
                    li { (agent.name) " " span.quiet { (version_label(agent)) } }
                }
                @for endpoint in &machine.endpoints {
                    li title=(endpoint) {
                        (endpoint.name) " " span.quiet { (endpoint.model) ", in Codex" }
                    }
                }
            }
        }
    }
}

fn version_label(agent: &Agent) -> String {
    // The version output also contains the agent's name.
    let mut words = agent.version.split_whitespace();
    let number = words.find(|word| word.starts_with(|character: char| character.is_ascii_digit()));
    let version = match (&agent.cli, number) {
        (None, _) => "read-only",
        (Some(_), number) => number.unwrap_or(&agent.version),
    };
    match agent.running {
        0 => version.to_owned(),
        count => format!("{version} · {count} running"),
    }
}

/// Renders the active runs.
fn active_runs(found: &SessionList) -> Markup {
    let is_live = |run: &&Run| matches!(run.status, RunStatus::Running | RunStatus::Queued);
    let live =
        found.machines.iter().filter(|machine| machine.trouble.is_none()).flat_map(|machine| {
            machine.runs.iter().filter(is_live).map(|run| (run, machine.name.as_str()))
        });
    let live: Vec<_> = live.collect();
    html! {
        @if !live.is_empty() {
            h2 { "Running" }
            ul.cards {
                @for (run, machine) in live {
                    li id=(run.id) {
                        a.title href=(Target::of_run(run, machine)) { bdi { (run.text) } }
                        div.quiet {
                            (run.endpoint.as_deref().unwrap_or(run.agent.name())) " on " (machine)
                            @if let Some(step) = run.steps.last() { " · " bdi { (step) } }
                        }
                    }
                }
            }
        }
    }
}

fn sessions(sessions: &[Session], here: &str) -> Markup {
    html! {
        h2 { "Sessions" }
        @if sessions.is_empty() {
            p.empty {
                "No sessions to show. Start one with New session, or request access to another "
                "machine."
            }
        }
        ul.cards.dense {
            @for session in sessions.iter().filter(|session| is_shown(session)) {
                li id=(row_id(session)) {
                    a.title href=(Target::of_session(session, here)) { bdi { (session.title) } }
                    @if !session.last_assistant.is_empty() {
                        div.cut { bdi { (session.last_assistant) } }
                    }
                    (session_details(session, here))
                }
            }
        }
    }
}

/// Returns a unique HTML id for a session's row, even if machines share the session.
fn row_id(session: &Session) -> String {
    let shared_on = session.device.as_ref().filter(|_| !session.also_on.is_empty());
    let machine = shared_on.map(|machine| format!("-{machine}")).unwrap_or_default();
    format!("{}-{}{machine}", session.agent.id(), session.id)
}

/// Returns whether a session has messages or is running.
fn is_shown(session: &Session) -> bool {
    session.messages > 0 || session.status == SessionStatus::Running
}

/// Renders a session's agent, machine, folder and last update.
fn session_details(session: &Session, here: &str) -> Markup {
    html! {
        div.quiet {
            (status(session.status)) " "
            (session.endpoint.as_deref().unwrap_or(session.agent.name()))
            " on " (session.device.as_deref().unwrap_or(here))
            @if !session.workspace.is_empty() { ", in " code { (session.workspace) } }
            " · " (time_from_seconds(session.updated_at))
            @if let Some(machine) = &session.moved_to { " · moved to " (machine) }
            @if !session.also_on.is_empty() { " · also on " (session.also_on.join(", ")) }
        }
    }
}

/// Renders the status of a session.
fn status(status: SessionStatus) -> Markup {
    match status {
        SessionStatus::Running => ui::badge("good", "working"),
        SessionStatus::Active => ui::badge("fair", "recently active"),
        SessionStatus::Idle => html! {},
    }
}

/// Renders a time that is given in seconds.
fn time_from_seconds(seconds: f64) -> Markup {
    ui::time(&time::text(time::from_seconds(seconds)))
}

/// Renders the form for a new session.
fn new_session_form(found: &SessionList) -> Markup {
    let has_binary = |machine: &&AgentMachine| {
        machine.agents.iter().any(|agent| agent.cli.is_some()) && machine.trouble.is_none()
    };
    let machines: Vec<&str> =
        found.machines.iter().filter(has_binary).map(|machine| machine.name.as_str()).collect();
    let mut folders: Vec<&str> = Vec::new();
    for session in &found.sessions {
        if !session.workspace.is_empty() && !folders.contains(&session.workspace.as_str()) {
            folders.push(&session.workspace);
        }
    }
    html! {
        @if let Some(first) = machines.first() {
            details #new {
                summary { "New session" }
                form.say method="post" action="/agents" {
                    (agent_choice(&found.machines))
                    label {
                        span { "Machine" }
                        input name="machine" value=[(machines.len() == 1).then_some(first)]
                            list="machines" required
                            autocomplete="off";
                    }
                    datalist #machines { @for name in &machines { option value=(name) {} } }
                    label {
                        span { "Folder" }
                        input name="folder" list="folders" required autocomplete="off";
                    }
                    datalist #folders {
                        @for folder in folders.iter().take(FOLDERS_MAX) { option value=(folder) {} }
                    }
                    fieldset {
                        legend { "Allowed without approval" }
                        @for (value, label) in PERMISSION_MODES {
                            label.box {
                                input type="radio" name="freedom" value=(value)
                                    checked[value == "edit"];
                                " " (label) " "
                            }
                        }
                    }
                    (ui::text_field("text", "Prompt", ""))
                    div.row { button.main name="do" value="start" { "Start" } }
                }
            }
        }
    }
}

/// Renders the choice of an agent or an added model.
fn agent_choice(machines: &[AgentMachine]) -> Markup {
    let added = machines.iter().flat_map(|machine| &machine.endpoints);
    let added: BTreeSet<_> = added.map(|it| (it.name.as_str(), it.name.as_str())).collect();
    let all = AgentKind::ALL.into_iter().map(|agent| (agent.id(), agent.name())).chain(added);
    html! {
        fieldset {
            legend { "Agent" }
            @for (index, (id, name)) in all.enumerate() {
                label.box {
                    input type="radio" name="agent" value=(id) checked[index == 0];
                    " " (name) " "
                }
            }
        }
    }
}
