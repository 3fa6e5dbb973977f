//! The page of the cluster's events.

use maud::html;
use nexus_contract::events::{Event, ListEvents, ListEventsInput};
use nexus_contract::{ApiError, limits};
use nexus_node_core::caller::display_name;
use nexus_node_format::time;

use crate::address::query_link;
use crate::layout::View;
use crate::ui;
use crate::visit::Visit;

/// The default number of events on the page.
const PAGE: u32 = 100;
/// The time within which a new cluster has set itself up.
const FOUNDING_MILLIS: u64 = 60_000;

/// `/events`
pub(crate) async fn view(visit: &Visit<'_>) -> Result<View, ApiError> {
    let action = visit.address.get("action").map(str::to_owned);
    let limit = if visit.address.get("show").is_some() { limits::EVENTS_MAX } else { PAGE };
    let found =
        visit.query::<ListEvents>(&ListEventsInput { limit, action: action.clone() }).await?;
    let only = |action: &str| query_link(&["events"], &[("action", action)]);
    let is_full = found.count >= limit && limit < limits::EVENTS_MAX;
    let all = [("action", action.as_deref().unwrap_or_default()), ("show", "all")];
    let founding = found.events.iter().find(|event| event.action == "cluster.found");
    let is_shown = |event: &&Event| !founding.is_some_and(|it| is_founding_step(event, it));
    let events: Vec<_> = found.events.iter().filter(is_shown).collect();
    let body = html! {
        div.head {
            h1 { "Events" }
            @if let Some(action) = &action {
                p { "Only " b { (label(action)) } ". " a href="/events" { "All" } }
            }
        }
        @if found.events.is_empty() {
            p.empty {
                "No events yet. Changes to machines, permissions, meetings and documents appear "
                "here."
            }
        }
        div.wide {
            table {
                thead { tr { th { "Time" } th { "Event" } th { "By" } th { "Details" } } }
                tbody {
                    @for event in &events {
                        tr {
                            td { (ui::time(&event.timestamp)) }
                            td {
                                a href=(only(&event.action)) title=(event.action) {
                                    (label(&event.action))
                                }
                            }
                            td { (visit.name_of(&event.actor)) }
                            td {
                                @if let Some(target) = &event.target {
                                    bdi { (display_name(&visit.node().context, target)) }
                                }
                                @if let Some(detail) = detail(visit, event) {
                                    " " bdi.quiet { (detail) }
                                }
                            }
                        }
                    }
                }
            }
        }
        @if is_full { p { a href=(query_link(&["events"], &all)) { "More" } } }
    };
    Ok(View::new("Events", body))
}

/// Returns whether an event is a step of creating the cluster, which starts at the oldest state
/// version and without voters.
fn is_founding_step(event: &Event, founding: &Event) -> bool {
    let is_step = event.action == "cluster.upgrade"
        || (event.action == "node.promote" && event.target.as_ref() == Some(&founding.actor));
    let times = time::millis(&event.timestamp).zip(time::millis(&founding.timestamp));
    is_step && times.is_some_and(|(at, founded)| at.saturating_sub(founded) < FOUNDING_MILLIS)
}

/// Returns an event's details for people: without internals, and with a name for a session id.
fn detail(visit: &Visit<'_>, event: &Event) -> Option<String> {
    let detail = event.detail.as_deref()?;
    match (event.action.as_str(), detail.split_once(" in ")) {
        ("meeting.join" | "node.demote" | "node.promote", _) => None,
        ("approval.ask", Some((agent, session))) => {
            Some(display_name(&visit.node().context, &format!("{agent}:{session}")))
        }
        _ => Some(detail.to_owned()),
    }
}

/// Describes an event's action for people. An unknown action is shown as it is.
fn label(action: &str) -> &str {
    match action {
        "agents.allow" => "Permission granted",
        "agents.deny" => "Permission revoked",
        "agents.expire" => "Permission expired",
        "approval.ask" => "Approval requested",
        "approval.answer" => "Approval answered",
        "approval.close" => "Approval closed",
        "approval.expire" => "Approval expired",
        "board.limit" => "Token limit changed",
        "board.offer" => "Worker changed",
        "cluster.authority" => "Certificate authority replaced",
        "cluster.found" => "Cluster created",
        "cluster.quota" => "Storage quota changed",
        "cluster.restore" => "Cluster restored",
        "cluster.timing" => "Network timing changed",
        "cluster.upgrade" => "Data format upgraded",
        "conversation.move" => "Agent changed machine",
        "doc.delete" => "Document deleted",
        "doc.sync" => "Document saved",
        "invite.burn" => "Invite blocked",
        "invite.open" => "Invite created",
        "invite.withdraw" => "Invite revoked",
        "maintenance.clear" => "Global chat cleared",
        "maintenance.prune" => "Old messages deleted",
        "meeting.archive" => "Meeting archived",
        "meeting.end" => "Meeting ended",
        "meeting.join" => "Joined a meeting or room",
        "meeting.leave" => "Left a meeting or room",
        "meeting.remove" => "Meeting deleted",
        "meeting.reopen" => "Meeting reopened",
        "meeting.start" => "Meeting or room created",
        "node.demote" => "Machine stopped counting towards the majority",
        "node.join" => "Machine joined",
        "node.promote" => "Machine counts towards the majority",
        "node.remove" => "Machine removed",
        "node.signer" => "Machine can admit others",
        "principle.adopt" => "Principle adopted",
        "principle.retire" => "Principle retired",
        "project.asset" => "File uploaded",
        "project.asset_delete" => "File deleted",
        "project.delete" => "Project deleted",
        "project.rename" => "Project renamed",
        "project.sync" => "Project saved",
        "project.update" => "Project updated",
        "room.gates" => "Loop protection changed",
        "repo.add" => "Repository added",
        "repo.remove" => "Repository removed",
        "run.begin" => "Run started",
        "run.end" => "Run ended",
        "session.move" => "Session moved",
        "strategy.update" => "Strategy saved",
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_upgrades_and_other_machines_are_not_founding_steps() {
        let event = |action: &str, target: &str, millis: u64| Event {
            timestamp: time::text(millis),
            actor: "desk".to_owned(),
            action: action.to_owned(),
            target: Some(target.to_owned()),
            detail: None,
        };
        let founding = event("cluster.found", "c1", 1_000);
        for (action, target, millis, expected) in [
            ("cluster.upgrade", "", 1_020, true),
            ("node.promote", "desk", 1_010, true),
            ("cluster.upgrade", "", 3_600_000, false),
            ("node.promote", "lap", 2_000, false),
        ] {
            let is_step = is_founding_step(&event(action, target, millis), &founding);
            assert_eq!(is_step, expected, "{action} {target} {millis}");
        }
    }
}
