//! The Repositories page: each repository's machines, commands and merge queue.

mod forms;

use bytesize::ByteSize;
pub(crate) use forms::{field_label, submit};
use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_contract::agents::AgentKind;
use nexus_contract::repos::{LandMode, Problem, RepoMachine, RepoView};
use nexus_node_format::tasks::short_commit;
use nexus_rt::terminal::revealed;

use crate::address::link;
use crate::strings::{layout, repositories as strings, ui as words};
use crate::ui::{self, Tone, lucide};
use crate::view::View;
use crate::visit::Visit;

/// The number of tasks of a merge queue that are shown.
const QUEUED_MAX: usize = 20;

/// `/repositories`
pub(crate) async fn view(visit: &Visit<'_>) -> Result<View, ApiError> {
    let registry = &visit.node().agents.repos.registry;
    let (list, agents) = tokio::join!(Box::pin(registry.list()), Box::pin(forms::agents(visit)));
    let list = list?;
    let progress = registry.progress().await;
    visit.note_stale(list.marks.as_of);
    let may_add = visit.check_may_grant().is_ok();
    let next = html! {
        @if may_add { button type="button" popovertarget="add" { (words::add_repository()) } }
        @else { (ui::command("nexus repo add")) }
    };
    let body = html! {
        @if let Some(name) = &progress.repository {
            (ui::callout(Tone::Active, &html! {
                (strings::copying(ui::isolated(name), ByteSize(progress.bytes)))
            }))
        }
        @if list.repositories.is_empty() {
            @let about = strings::about_repositories();
            (ui::empty(lucide::LuFolderGit2, strings::no_repositories(), about, &next))
        }
        @for repository in &list.repositories {
            (card(repository, &forms::actions(repository, may_add, &agents)))
        }
        // Other pages link to this dialog, so a phone gets one too, with the reason.
        (ui::dialog("add", words::add_repository(), &html! {
            @if may_add { (forms::settings(None, &agents)) } @else {
                div.stack { p { (strings::phone_cannot_add()) } (ui::command("nexus repo add")) }
            }
        }))
    };
    let actions = html! {
        @if may_add {
            button.primary type="button" popovertarget="add" data-key="c" {
                (ui::icon(lucide::LuPlus)) (words::add_repository())
            }
        }
    };
    Ok(View::new(layout::repositories(), body).actions(actions))
}

/// Renders a repository, with `actions` beside its name.
pub(crate) fn card(repository: &RepoView, actions: &Markup) -> Markup {
    let RepoView { name, id, branch, head, queue, .. } = repository;
    html! {
        div.card.stack.repository id={ "repository-" (id) } {
            div.section-head {
                a.name href=(link(&["projects", name])) { (ui::text(name)) }
                (ui::chip(lucide::LuGitBranch, branch))
                (ui::chip(lucide::LuGitCommitHorizontal, short_commit(head)))
                div.actions { (actions) }
            }
            (problems(repository))
            dl.facts {
                dt { (layout::machines()) }
                dd.repository-machines {
                    @for machine in &repository.machines { (machine_line(machine, repository)) }
                }
                (commands(repository))
                @if !repository.approvers.is_empty() {
                    dt { (strings::repository_approvers()) }
                    dd { (ui::text(&repository.approvers.join(", "))) }
                }
                dt { (strings::approved_tasks()) }
                dd { (landing(repository.land)) }
                dt { (strings::merge_queue()) }
                dd.actions {
                    @if queue.is_empty() { span.muted { (strings::empty_queue()) } }
                    @for task in queue.iter().take(QUEUED_MAX) {
                        a href=(link(&["tasks", task])) { (crate::strings::activity::task(task)) }
                    }
                    @if queue.len() > QUEUED_MAX { (strings::and_more(queue.len() - QUEUED_MAX)) }
                }
            }
        }
    }
}

fn problems(repository: &RepoView) -> Markup {
    html! {
        @for Problem { text, fix } in &repository.problems {
            (ui::callout(Tone::Danger, &html! {
                p { (ui::text(&crate::reasons::plain(text))) }
                @if let Some(fix) = fix { p { (ui::text(&crate::reasons::plain(fix))) } }
            }))
        }
        @if let Some(pending) = &repository.pending_settings {
            @let machines = ui::isolated(&pending.waiting_for.join(", "));
            (ui::callout(Tone::Attention, &html! {
                @let from = ui::isolated(&pending.from);
                @if machines.is_empty() { p { (strings::settings_await_queue(&from)) } }
                @else { p { (strings::pending_settings(&from, &machines)) } }
                (ui::output(&revealed(&crate::reasons::settings(&pending.change))))
            }))
        }
        @for text in repository.environment.iter().flat_map(|it| &it.warnings) {
            @let text = crate::reasons::plain(text);
            (ui::callout(Tone::Attention, &html! { p { (ui::text(&text)) } }))
        }
    }
}

fn machine_line(machine: &RepoMachine, repository: &RepoView) -> Markup {
    let environment = if machine.is_local { repository.environment.as_ref() } else { None };
    let role = match &machine.agent {
        Some(agent) => {
            let kind = AgentKind::ALL.into_iter().find(|kind| kind.id() == agent.as_str());
            let title = if let Some(kind) = kind { kind.name() } else { agent.as_str() };
            strings::runs_agents(ui::isolated(title), machine.max_agents)
        }
        None => strings::keeps_copy().to_owned(),
    };
    html! {
        div.actions title=(ui::isolated(&machine.folder)) {
            span.name { (ui::text(&machine.name)) }
            span.muted { (role) }
            @if machine.full { (ui::badge(Tone::Danger, strings::without_approvals())) }
            @if environment.is_some_and(|it| it.sandbox || it.agent_sandbox) {
                (ui::chip(lucide::LuShield, strings::sandbox()))
            }
        }
    }
}

/// Renders the commands exactly, because another machine or `.nexus.toml` may have set them.
fn commands(repository: &RepoView) -> Markup {
    let exact = |command: &str| html! { code dir="ltr" { (revealed(command)) } };
    html! {
        @if let Some(container) = &repository.container {
            dt { (strings::container()) } dd { (exact(&container.to_string())) }
        }
        @if let Some(setup) = &repository.setup {
            dt { (strings::setup_command()) } dd { (exact(setup)) }
        }
        dt { (strings::check_command()) }
        dd {
            @match &repository.check {
                Some(check) => (exact(check)),
                None if repository.commands_incomplete => span.muted { (words::unknown()) },
                None => span.muted { (strings::no_check()) },
            }
        }
    }
}

fn landing(mode: LandMode) -> &'static str {
    match mode {
        LandMode::Merge => strings::land_merge(),
        LandMode::Push => strings::land_push(),
        LandMode::Pr => strings::land_pull_request(),
        LandMode::Branch => strings::land_branch(),
    }
}
