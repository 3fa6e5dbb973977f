//! Permissions for a machine's agents, and access requests.

use maud::{Markup, html};
use nexus_contract::agents::AgentKind;
use nexus_contract::browsers::PERSON;
use nexus_contract::coding::{AgentMachine, SessionList};
use nexus_contract::rights::{Access, AccessRequestView, Grant, GrantList, RightsRequest};
use nexus_contract::{ApiError, ErrorCode};
use nexus_node_config::value;

use crate::address::Form;
use crate::ui;

/// The permissions that can be granted individually, with their labels.
const PERMISSIONS: [(Access, &str); 5] = [
    (Access::Read, "read sessions"),
    (Access::Send, "send messages"),
    (Access::Stop, "stop other people's runs"),
    (Access::Full, "run agents without approvals"),
    (Access::Approve, "approve access requests"),
];

/// Renders the grants for this machine's agents, and the form that changes them.
pub(super) fn grants(grants: &GrantList, found: &SessionList) -> Markup {
    let others: Vec<&str> =
        found.machines.iter().skip(1).map(|machine| machine.name.as_str()).collect();
    html! {
        details #access {
            summary { "Permissions for this machine's agents" }
            p.quiet {
                "People on this machine have full access. Steering an agent runs commands here, "
                "so everyone else needs a permission from you."
            }
            @if !grants.grants.is_empty() {
                ul.cards { @for grant in &grants.grants { (grant_row(grant)) } }
            }
            form.say method="post" action="/agents" {
                (ui::name_field("who", "Grant to (machine, person:NAME@MACHINE or all)", &others))
                (ui::line_field("for", "Duration, such as 2h or 7d (empty: no limit)", false))
                div.row {
                    button name="do" value="read" { "Grant read access" }
                    button name="do" value="steer" { "Grant steering" }
                }
                details #single {
                    summary { "Custom permissions" } (individual_permissions())
                }
            }
        }
    }
}

/// Renders the person's permissions on another machine, and its open access requests.
pub(super) fn remote_access(machine: &AgentMachine) -> Markup {
    let may: Vec<_> = machine.may.iter().map(ToString::to_string).collect();
    html! {
        @if !machine.is_this && !may.is_empty() { p.quiet { "You may " (may.join("; ")) "." } }
        @for request in &machine.requests { (access_request(request, Some(&machine.name))) }
    }
}

/// Renders an access request for this machine, or for the machine `on`.
pub(crate) fn access_request(question: &AccessRequestView, on: Option<&str>) -> Markup {
    let (machine, there) = on.map_or(("this machine", "here"), |name| (name, "there"));
    let wanted = match question.access == Access::Read {
        true => format!("see the agents of {machine} and read their sessions"),
        false => {
            format!("send prompts to the agents of {machine}, which run commands {there}")
        }
    };
    let by = question.by.strip_prefix(PERSON).unwrap_or(&question.by);
    html! {
        form.card method="post" action="/agents" {
            p { b { bdi { (by) } } " at " b { (question.machine) } " wants to " (wanted) "." }
            input type="hidden" name="stays" value="yes";
            input type="hidden" name="machine" value=(question.machine);
            input type="hidden" name="by" value=(question.by);
            input type="hidden" name="access" value=(question.access.as_str());
            @if let Some(on) = on { input type="hidden" name="on" value=(on); }
            div.row {
                button name="do" value="once" { "Allow for an hour" }
                button name="do" value="always" { "Always allow " (question.machine) }
                button name="do" value="never" { "Deny" }
            }
        }
    }
}

/// Parses the form of [`grants`]; `None` for any other form.
pub(super) fn request(form: &Form) -> Result<Option<RightsRequest>, ApiError> {
    let invalid = |text: String| ApiError::new(ErrorCode::InvalidArguments, text);
    let mut request = RightsRequest { who: form.get("who").to_owned(), ..RightsRequest::default() };
    let chosen =
        PERMISSIONS.iter().map(|(right, _)| *right).filter(|right| form.is_checked(right.as_str()));
    request.rights = match form.get("do") {
        "deny" => return Ok(Some(request)),
        "read" => vec![Access::Read],
        "steer" => vec![Access::Steer],
        "permit" => chosen.collect(),
        _ => return Ok(None),
    };
    if request.rights.is_empty() {
        return Err(ApiError::of_field(
            ErrorCode::InvalidArguments,
            "rights",
            "choose at least one",
        ));
    }
    // Restrictions that were filled in apply, whichever button is pressed.
    request.agents =
        AgentKind::ALL.into_iter().filter(|agent| form.is_checked(agent.id())).collect();
    request.folders = form.lines("folders");
    let seconds = form.optional("for").map(|time| value::seconds(&time.trim().to_lowercase()));
    let seconds = seconds.transpose().map_err(|right| invalid(format!("duration: {right}")))?;
    request.seconds = seconds.map(|seconds| seconds.try_into().unwrap_or(u32::MAX));
    Ok(Some(request))
}

fn grant_row(grant: &Grant) -> Markup {
    html! {
        li id=[(!grant.in_settings).then(|| format!("grant-{}", grant.who))] {
            b { bdi { (grant.who) } } " may " bdi { (grant.describe()) }
            @if let Some(until) = &grant.until { ", until " (ui::time(until)) }
            @if grant.any_machine { " (any machine can claim this name: use person:NAME@MACHINE)" }
            " "
            @if grant.in_settings {
                span.quiet { "by " code { "agentRights" } " in the settings" }
            } @else {
                form.inline method="post" action="/agents" {
                    input type="hidden" name="who" value=(grant.who);
                    button name="do" value="deny" { "Revoke" }
                }
            }
        }
    }
}

fn individual_permissions() -> Markup {
    html! {
        fieldset {
            legend { "They may" }
            @for (right, words) in PERMISSIONS {
                label { input type="checkbox" name=(right.as_str()); " " (words) }
            }
        }
        fieldset {
            legend { "Only with these agents" }
            @for agent in AgentKind::ALL {
                label.box { input type="checkbox" name=(agent.id()); " " (agent.name()) " " }
            }
        }
        (ui::lines_field("folders", "Only in these folders (one per line)"))
        div.row { button name="do" value="permit" { "Grant these permissions" } }
    }
}
