//! The dialog that starts an agent.

use maud::{Markup, html};
use nexus_contract::agents::AgentKind;
use nexus_contract::coding::{AgentMachine, SessionList};
use nexus_contract::rights::Access;
use nexus_domain::profiles::{self, Profile};
use nexus_domain::tasks::WORKTREES;

use crate::strings::{agents as strings, ui as words};
use crate::ui;

/// The maximum number of folders to suggest.
const FOLDERS_MAX: usize = 12;

/// Renders the dialog `#start`. Its picker has the pairs of agent and machine that can be started.
pub(super) fn dialog(found: &SessionList, profiles: &[Profile]) -> Markup {
    let choices: Vec<_> = found.machines.iter().flat_map(|it| choices(it, profiles)).collect();
    let choices: Vec<_> = choices.iter().map(|(id, title)| (id.as_str(), title.as_str())).collect();
    let mut folders: Vec<&str> = Vec::new();
    for folder in found.sessions.iter().map(|session| session.workspace.as_str()) {
        let is_own = !folder.is_empty() && !folder.contains(WORKTREES);
        if is_own && folders.len() < FOLDERS_MAX && !folders.contains(&folder) {
            folders.push(folder);
        }
    }
    let body = html! {
        @if choices.is_empty() {
            div.stack {
                p { (strings::nothing_to_start()) }
                (ui::command("nexus setup"))
                p { a href="/permissions" { (strings::request_other_machine()) } }
            }
        } @else {
            form.stack #start-form method="post" action="/agents" {
                (ui::text_field("text", strings::prompt(), "", true))
                div.fields {
                    (ui::select_field("agent", strings::agent(), "", &choices))
                    (permission_field())
                }
                label.field {
                    span { (strings::folder()) }
                    input name="folder" list="start-folders" required autocomplete="off"
                        placeholder=(strings::folder_example());
                }
                datalist #start-folders { @for folder in &folders { option value=(folder) {} } }
                div.actions.end { button.primary name="do" value="start" { (strings::start()) } }
            }
        }
    };
    ui::dialog("start", words::start_agent(), &body)
}

/// Renders the picker of what an agent may do without approval.
pub(super) fn permission_field() -> Markup {
    let modes = [
        ("read", strings::may_read()),
        ("edit", strings::may_edit()),
        ("full", strings::may_all()),
    ];
    ui::select_field("freedom", strings::allowed(), "edit", &modes)
}

/// Returns the value and title of each built-in agent, added agent and profile that the person may
/// start there.
fn choices(machine: &AgentMachine, profiles: &[Profile]) -> Vec<(String, String)> {
    let may_start = |kind: AgentKind| {
        let is_permitted = machine.may.iter().any(|it| it.has(Access::Send) && it.is_for(kind));
        machine.trouble.is_none() && (machine.is_this || is_permitted)
    };
    let can_start = |kind: AgentKind| {
        may_start(kind) && machine.agents.iter().any(|it| it.id == kind && it.cli.is_some())
    };
    let kinds = AgentKind::ALL
        .into_iter()
        .filter(|kind| nexus_vendors::can_start(*kind) && can_start(*kind));
    let has_models = kinds
        .clone()
        .any(|kind| nexus_vendors::of(kind).is_some_and(|vendor| vendor.endpoints().is_some()));
    let mut all: Vec<(&str, &str)> = kinds.map(|kind| (kind.id(), kind.name())).collect();
    // A model's name hides an agent with that id.
    all.retain(|(id, _)| machine.endpoints.iter().all(|model| model.name != *id));
    if has_models {
        all.extend(
            machine.endpoints.iter().map(|model| (model.name.as_str(), model.name.as_str())),
        );
    }
    if may_start(AgentKind::Acp) {
        all.extend(machine.acp_agents.iter().map(|name| (name.as_str(), name.as_str())));
    }
    let named = |it: &Profile| (profiles::id_of(&it.name), strings::profile(&it.name));
    let has_agent = |profile: &&Profile| all.iter().any(|(id, _)| *id == profile.settings.agent);
    let usable: Vec<_> = profiles.iter().filter(has_agent).map(named).collect();
    all.extend(usable.iter().map(|(id, name)| (id.as_str(), name.as_str())));
    let choice = |(id, name): (&str, &str)| {
        let title = strings::agent_on(ui::isolated(name), ui::isolated(&machine.name));
        (format!("{id}@{}", machine.name), title)
    };
    all.into_iter().map(choice).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_installed_agents_on_permitted_machines_are_offered() {
        let offered = |may: serde_json::Value| {
            let agent = |id: &str, cli: Option<&str>| {
                json!({"id": id, "name": id, "installed": true, "cli": cli, "version": "",
                    "sessions_root": "", "running": 0})
            };
            let agents =
                [agent("claude", Some("c")), agent("codex", Some("c")), agent("cursor", None)];
            let machine = json!({
                "name": "desk", "agents": agents, "acp_agents": ["goose"], "runs": [], "may": [may],
            });
            let mut critic = Profile { name: "critic".to_owned(), ..Profile::default() };
            critic.settings.agent.push_str("claude");
            let all = choices(&serde_json::from_value(machine).unwrap(), &[critic]);
            all.into_iter().map(|(id, _)| id).collect::<Vec<_>>()
        };
        assert_eq!(
            offered(json!({"rights": ["steer"]})),
            ["claude@desk", "codex@desk", "goose@desk", "profile:critic@desk"]
        );
        assert_eq!(offered(json!({"rights": ["send"], "agents": ["codex"]})), ["codex@desk"]);
        assert!(offered(json!({"rights": ["read"]})).is_empty());
    }
}
