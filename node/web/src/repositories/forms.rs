//! The forms that add a repository, change its settings and remove it, as `nexus repo` does.

use std::path::Path;
use std::sync::Arc;

use maud::{Markup, html};
use nexus_contract::coding::AgentsView;
use nexus_contract::repos::{AddRequest, Added, FileKey, LandMode, Removed, RepoView};
use nexus_contract::{ApiError, ErrorCode};
use nexus_node_coding::AgentRequest;
use nexus_node_config::value;
use tokio::sync::oneshot;

use crate::address::{Form, link};
use crate::pages::{self, Outcome};
use crate::strings::{repositories as strings, ui as words};
use crate::ui::{self, Tone};
use crate::visit::Visit;

const PATH: &str = "/repositories";
/// The prefix of the hidden field with a setting's value when the form was rendered.
const BEFORE: &str = "before_";
/// The choices for the number of agents that work at once.
const AGENT_COUNTS: [&str; 4] = ["1", "2", "3", "4"];

/// Returns the id and the title of each agent and added model that this machine can start.
pub(super) async fn agents(visit: &Visit<'_>) -> Vec<(String, String)> {
    let router = &visit.node().agents.router;
    let request = AgentRequest::Overview { fresh: false };
    // Without the list, the default is still offered.
    let here = router.ask::<AgentsView>(visit.person, None, request).await.unwrap_or_default();
    let installed = here
        .agents
        .into_iter()
        .filter(|agent| agent.cli.is_some() && nexus_vendors::can_start(agent.id));
    let added = here.endpoints.into_iter().map(|it| it.name).chain(here.acp_agents);
    let added = added.map(|name| (name.clone(), name));
    installed.map(|agent| (agent.id.id().to_owned(), agent.name)).chain(added).collect()
}

/// Renders the menu of a repository and its dialogs, or the command that gets it on this machine.
pub(super) fn actions(repository: &RepoView, may_add: bool, agents: &[(String, String)]) -> Markup {
    let is_here = repository.machines.iter().any(|machine| machine.is_local);
    let name = ui::isolated(&repository.name);
    let [edit, clone, remove] =
        ["edit", "clone", "remove"].map(|it| format!("{it}-{}", repository.id));
    let can_edit = is_here && may_add;
    let can_remove = is_here || repository.machines.is_empty();
    let removal = html! {
        form.stack method="post" action=(PATH) {
            p { (strings::about_removing_repository()) }
            (ui::hidden("name", &repository.id))
            div.actions.end { button.danger name="do" value="remove" { (words::remove()) } }
        }
    };
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    // The id needs no quoting in a shell.
    let word =
        if repository.name.bytes().all(is_plain) { &repository.name } else { &repository.id };
    let cloning = html! {
        div.stack {
            p { (strings::about_cloning()) }
            (ui::command(&format!("nexus repo clone {word}")))
        }
    };
    html! {
        (ui::menu(&html! {
            @if can_edit { button type="button" popovertarget=(edit) { (strings::settings()) } }
            button type="button" popovertarget=(clone) { (strings::clone_elsewhere()) }
            @if can_remove { button type="button" popovertarget=(remove) { (words::remove()) } }
        }))
        @if can_edit {
            (ui::dialog(&edit, &strings::settings_of(&name), &settings(Some(repository), agents)))
        }
        (ui::dialog(&clone, strings::clone_elsewhere(), &cloning))
        @if can_remove { (ui::dialog(&remove, &words::remove_named(&name), &removal)) }
    }
}

/// Renders the form for a new repository, or for the settings of one that this machine has.
pub(super) fn settings(repository: Option<&RepoView>, agents: &[(String, String)]) -> Markup {
    let own = repository.and_then(|it| it.machines.iter().find(|machine| machine.is_local));
    let folder = own.map_or("", |own| own.folder.as_str());
    let is_full = own.is_some_and(|own| own.full);
    let check = repository.and_then(|it| it.check.as_deref()).unwrap_or_default();
    html! {
        form.stack.repository-form method="post" action=(PATH) {
            @if repository.is_none() { p { (strings::about_adding()) } }
            @let example = strings::folder_example();
            (ui::example_field("folder", strings::folder(), folder, example, true))
            (setting("check", strings::check_command(), check))
            (pickers(repository, agents))
            details.fold {
                summary { (strings::more_settings()) }
                div.stack {
                    @if repository.is_none() {
                        div.fields {
                            (setting("name", strings::name(), ""))
                            (setting("branch", strings::branch(), ""))
                        }
                    }
                    @let setup = repository.and_then(|it| it.setup.as_deref());
                    (setting("setup", strings::setup_command(), setup.unwrap_or_default()))
                    @let seconds = repository.and_then(|it| it.check_timeout_seconds);
                    @let timeout = seconds.map(|it| format!("{it}s")).unwrap_or_default();
                    (setting("timeout", strings::check_timeout(), &timeout))
                    label.check {
                        input type="checkbox" name="full" checked[is_full];
                        (strings::skip_approvals())
                    }
                    (before("full", if is_full { "on" } else { "" }))
                }
            }
            (ui::callout(Tone::Attention, &html! { (strings::repository_warning()) }))
            div.repository-progress role="status" {
                progress aria-label=(strings::copying_history()) {} (strings::copying_history())
            }
            div.actions.end {
                button.primary name="do" value="add" {
                    @if repository.is_some() { (words::save()) } @else { (words::add_repository()) }
                }
            }
        }
    }
}

fn pickers(repository: Option<&RepoView>, agents: &[(String, String)]) -> Markup {
    let own = repository.and_then(|it| it.machines.iter().find(|machine| machine.is_local));
    let picker = |name: &str, label: &str, current: &str, options: &[(&str, &str)]| {
        // The current value must be selectable, or saving the form would change it.
        let fallback = if current.is_empty() { strings::default_choice() } else { current };
        let is_missing = options.iter().all(|(value, _)| *value != current);
        let first = is_missing.then_some((current, fallback));
        let options: Vec<_> = first.into_iter().chain(options.iter().copied()).collect();
        html! { (ui::select_field(name, label, current, &options)) (before(name, current)) }
    };
    let agent = own.and_then(|own| own.agent.as_deref()).unwrap_or_default();
    let agents: Vec<_> = agents.iter().map(|(id, title)| (id.as_str(), title.as_str())).collect();
    let count = own.map(|own| own.max_agents.to_string()).unwrap_or_default();
    let counts: Vec<_> =
        AGENT_COUNTS.into_iter().map(|it| (it, it)).chain([("0", strings::only_copy())]).collect();
    let modes = LandMode::ALL.map(|mode| (mode.id(), super::landing(mode)));
    let land = repository.map_or("", |it| it.land.id());
    html! {
        div.fields {
            (picker("agent", strings::agent(), agent, &agents))
            (picker("max_agents", strings::agents_at_once(), &count, &counts))
        }
        (picker("land", strings::approved_tasks(), land, &modes))
    }
}

fn setting(name: &str, label: &str, value: &str) -> Markup {
    let example = if name == "check" { strings::check_example() } else { "" };
    html! {
        // A field for one line would drop the line breaks of a command.
        @if value.contains('\n') { (ui::text_field(name, label, value, false)) }
        @else { (ui::example_field(name, label, value, example, false)) }
        (before(name, value))
    }
}

fn before(name: &str, value: &str) -> Markup {
    ui::hidden(&format!("{BEFORE}{name}"), value)
}

/// Parses the form of [`settings`]. Only changed settings are sent, so saving neither undoes
/// another person's change nor overrides `.nexus.toml`.
fn parse(form: &Form, by: &str) -> Result<AddRequest, ApiError> {
    let changed = |name: &str| {
        let given = form.get(name).trim();
        (given != form.get(&format!("{BEFORE}{name}")).trim()).then(|| given.to_owned())
    };
    let chosen = |name: &str| changed(name).filter(|value| !value.is_empty());
    let invalid =
        |field: &str, text: &str| ApiError::of_field(ErrorCode::InvalidArguments, field, text);
    let land = chosen("land").map(|id| {
        let mode = LandMode::ALL.into_iter().find(|mode| mode.id() == id);
        mode.ok_or_else(|| invalid("land", "use merge, push, pr or branch"))
    });
    let mut timeout = changed("timeout");
    let from_file = timeout.take_if(|time| time.is_empty() || time.as_str() == FileKey::FROM_FILE);
    let timeout = timeout.map(|time| value::seconds(&time.to_lowercase()));
    let timeout = timeout.transpose().map_err(|text| invalid("check_timeout_seconds", &text))?;
    Ok(AddRequest {
        by: by.to_owned(),
        folder: expand_home(form.get("folder").trim()),
        name: chosen("name"),
        branch: chosen("branch"),
        agent: chosen("agent"),
        max_agents: if chosen("max_agents").is_some() { form.number("max_agents")? } else { None },
        full: changed("full").map(|value| !value.is_empty()),
        setup: changed("setup"),
        check: changed("check"),
        check_timeout_seconds: timeout.map(|seconds| seconds.try_into().unwrap_or(u32::MAX)),
        caches: None,
        serial_checks: None,
        unset: from_file.map(|_| vec![FileKey::CheckTimeout]),
        land: land.transpose()?,
        container: None,
        environment: None,
        approvers: None,
        reviewer: None,
        publish: None,
        origin: None,
    })
}

/// Expands a leading `~/`, as a shell does for `nexus repo add`.
fn expand_home(folder: &str) -> String {
    match folder.strip_prefix("~/").zip(std::env::home_dir()) {
        Some((rest, home)) => home.join(rest).display().to_string(),
        None => folder.to_owned(),
    }
}

/// Refuses a folder that does not exist, which the registry would report as a clone that has moved.
async fn check_exists(folder: &str) -> Result<(), ApiError> {
    if Path::new(folder).is_absolute() && matches!(tokio::fs::try_exists(folder).await, Ok(false)) {
        let text = strings::no_such_folder(ui::isolated(folder));
        return Err(ApiError::of_field(ErrorCode::InvalidArguments, "folder", text));
    }
    Ok(())
}

/// Returns the label of the form control that fills a field of a request.
pub(crate) fn field_label(field: &str) -> Option<&'static str> {
    Some(match field {
        "folder" => strings::folder(),
        "name" => strings::name(),
        "branch" => strings::branch(),
        "agent" => strings::agent(),
        "max_agents" | "maxAgents" => strings::agents_at_once(),
        "check" => strings::check_command(),
        "setup" => strings::setup_command(),
        "check_timeout_seconds" => strings::check_timeout(),
        _ => return None,
    })
}

/// Adds, changes or removes a repository.
pub(crate) async fn submit(visit: &Visit<'_>, form: &Form) -> Result<Outcome, ApiError> {
    let agents = Arc::clone(&visit.node().agents);
    let notice = match form.get("do") {
        "add" => {
            // Adding lets every person in the cluster run commands on this machine.
            visit.check_may_grant()?;
            let request = parse(form, visit.person)?;
            check_exists(&request.folder).await?;
            let add = async move {
                let check = |agent: &str, full: bool, is_in_image: bool| {
                    agents.worker.settings.check_agent(agent, full, is_in_image)
                };
                Box::pin(agents.repos.registry.add(request, &check)).await
            };
            added(&to_completion(visit, add).await?)
        }
        "remove" => {
            let name = form.get("name").to_owned();
            let by = visit.person.to_owned();
            let remove = async move { Box::pin(agents.repos.registry.remove(&name, &by)).await };
            removed(&to_completion(visit, remove).await?)
        }
        action => return Err(pages::unknown_action(action)),
    };
    Ok(Outcome::Notice(notice))
}

/// Runs a change as a job, so that leaving the page does not abort a long transfer.
async fn to_completion<T: Send + 'static>(
    visit: &Visit<'_>,
    change: impl Future<Output = Result<T, ApiError>> + Send + 'static,
) -> Result<T, ApiError> {
    let jobs = &visit.node().context.jobs;
    let (sender, result) = oneshot::channel();
    let token = jobs.token();
    jobs.spawn("change a repository", async move {
        if let Some(outcome) = token.run_until_cancelled(change).await {
            sender.send(outcome).ok();
        }
    });
    let stopped = || ApiError::new(ErrorCode::Stopping, "the node is stopping: try again later");
    result.await.unwrap_or_else(|_dropped| Err(stopped()))
}

fn added(Added { repository, notes, .. }: &Added) -> Markup {
    html! {
        p { b { (strings::repository_ready(ui::isolated(&repository.name))) } }
        dl.facts { (super::commands(repository)) }
        (super::problems(repository))
        @for note in notes { p.muted.small { (crate::reasons::render(note)) } }
        div.actions {
            a.button href=(link(&["projects", &repository.name])) { (strings::open_project()) }
        }
    }
}

fn removed(Removed { name, machines, kept_in, notes }: &Removed) -> Markup {
    let name = ui::isolated(name);
    html! {
        p {
            @if machines.is_empty() { (strings::removed_everywhere(&name)) }
            @else {
                (strings::removed_here(&name, ui::listed(machines.iter().map(String::as_str))))
            }
        }
        @if let Some(folder) = kept_in { p.small { (strings::commits_kept(ui::isolated(folder))) } }
        @for note in notes { p.muted.small { (crate::reasons::render(note)) } }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(body: &str) -> Result<AddRequest, ApiError> {
        parse(&Form::parse(format!("folder=/shop&{body}").as_bytes()), "person:anna")
    }

    #[test]
    fn only_changed_settings_are_sent() {
        let unchanged =
            parsed("check=make&before_check=make&land=&full=on&before_full=on").unwrap();
        assert_eq!(unchanged, parsed("").unwrap());
        let changed =
            parsed("check=&before_check=make&before_full=on&max_agents=0&land=pr").unwrap();
        assert_eq!((changed.check.as_deref(), changed.full), (Some(""), Some(false)));
        assert_eq!((changed.max_agents, changed.land), (Some(0), Some(LandMode::Pr)));
        for invalid in ["land=x", "max_agents=-1", "timeout=soon"] {
            parsed(invalid).unwrap_err();
        }
    }
}
