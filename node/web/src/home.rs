//! The Inbox page: the messages, approvals, drafts, tasks and decisions that wait for the person.

use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_contract::conversations::{Profile, Program, Status};
use nexus_contract::inbox::Pending;
use nexus_node_tools::inbox;
use nexus_node_tools::people::DirectMessageView;

use crate::address::link;
use crate::layout::View;
use crate::visit::Visit;
use crate::{agents, conversations, decisions, machines, meetings, tasks, ui};

/// The number of messages with an open reply field. More would hide the others.
const OPEN_MAX: usize = 1;

/// The maximum number of names in the list of online agents and people.
const NAMES_MAX: usize = 12;

/// The items in a person's Inbox.
#[derive(Debug, Default)]
pub(crate) struct InboxItems {
    messages: Vec<DirectMessageView>,
    pending: Pending,
}

impl InboxItems {
    /// Loads the items. Read errors are ignored here, since the page reports them.
    pub(crate) async fn load(visit: &Visit<'_>) -> Self {
        let (context, approver) = (&visit.node().context, &visit.node().agents.approver);
        let (messages, pending) = tokio::join!(
            conversations::direct_messages(visit),
            inbox::pending(context, approver, visit.person)
        );
        let messages = messages
            .unwrap_or_default()
            .into_iter()
            .filter(|message| message.is_unread() && !message.has_card())
            .collect();
        Self { messages, pending: pending.unwrap_or_default() }
    }

    /// Returns the number of items.
    pub(crate) fn count(&self) -> usize {
        self.messages.len() + self.pending.count()
    }
}

/// `/`
pub(crate) async fn view(visit: &Visit<'_>) -> Result<View, ApiError> {
    let items = visit.inbox().await;
    let mut drafts = Vec::new();
    for meeting in &items.pending.drafts {
        drafts.push(meetings::draft(visit, meeting, true).await?);
    }
    let approver = &visit.node().agents.approver;
    let approvals = approver.with_details(visit.person, items.pending.approvals.clone()).await;
    let resolved = agents::resolved_approvals(visit)?;
    let online = conversations::list_others(visit, false).await?;
    let cluster = machines::health_summary(visit).await;
    let last_unread = items.messages.iter().rfind(|message| message.is_unread());
    let body = html! {
        h1 { "Inbox" }
        @if items.count() == 0 {
            p.empty { "Your inbox is empty. Messages, approvals and reviews appear here." }
        }
        @if !approvals.is_empty() {
            section #to-approve aria-labelledby="approvals" {
                h2 #approvals { "Approval requests" }
                @for approval in &approvals { (agents::approval_card(approval)) }
            }
        }
        @if !items.pending.access_requests.is_empty() {
            section #to-let-in aria-labelledby="guests" {
                h2 #guests { "Access requests" }
                @for request in &items.pending.access_requests {
                    (agents::access_request(request, None))
                }
            }
        }
        @if !items.messages.is_empty() {
            section #to-you aria-labelledby="letters" {
                div.head {
                    h2 #letters { "Messages to you" }
                    @if let Some(last) = last_unread {
                        form method="post" action="/" {
                            input type="hidden" name="upto" value=(last.id);
                            button name="do" value="read" { "Mark as read" }
                        }
                    }
                }
                @for (message, index) in items.messages.iter().zip(1..) {
                    (conversations::message(message, index <= OPEN_MAX, true))
                }
            }
        }
        @if !drafts.is_empty() {
            section #to-decide aria-labelledby="drafts" {
                h2 #drafts { "Drafts to approve" }
                @for draft in drafts { (draft) }
            }
        }
        @if !items.pending.tasks.is_empty() {
            section #to-do aria-labelledby="tasks" {
                h2 #tasks { "Tasks for you" }
                (tasks::cards::list(visit, &items.pending.tasks, "yes"))
            }
        }
        (decisions::waiting(visit, &items.pending.decisions))
        (resolved)
        section #here aria-labelledby="there" {
            h2 #there { "Online" }
            (online_list(&online))
            p.quiet { (cluster) " " a href=(link(&["machines"])) { "Machines" } }
        }
    };
    Ok(View::new("Inbox", body))
}

fn online_list(online: &[Profile]) -> Markup {
    let (people, agents): (Vec<_>, Vec<_>) =
        online.iter().partition(|peer| peer.client == Program::Person);
    let working = agents.iter().filter(|peer| peer.status == Status::Working).count();
    let names = |all: &[&Profile]| {
        html! {
            @for (peer, index) in all.iter().take(NAMES_MAX).zip(0..) {
                @if index > 0 { ", " }
                (ui::name(&peer.id, &peer.name))
            }
            @if all.len() > NAMES_MAX { " and others" }
            "."
        }
    };
    html! {
        @if agents.is_empty() {
            p {
                "No agent is online. To connect Claude Code, Codex and Cursor, run "
                code { "nexus setup" } ", then start one of them in a terminal, or "
                a href=(link(&["agents"])) { "start a session here" } "."
            }
        } @else {
            p {
                (agents.len()) @if agents.len() == 1 { " agent" } @else { " agents" }
                ", " (working) " working: " (names(&agents)) " "
                a href=(link(&["conversations"])) { "Show all agents" }
            }
        }
        @if !people.is_empty() { p { "People: " (names(&people)) } }
    }
}
