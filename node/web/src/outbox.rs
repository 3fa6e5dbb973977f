//! The messages and changes to tasks that are queued on this machine, or that were not applied.

use maud::{Markup, html};
use nexus_contract::inbox::Pending;
use nexus_contract::outbox::{ActionKind, QueuedAction};
use nexus_node_core::posting;
use nexus_node_format::inbox::one_line;
use nexus_node_format::outbox::is_answered;
use nexus_node_format::tasks::short_commit;

use crate::address::link;
use crate::reasons;
use crate::strings::inbox as strings;
use crate::ui::{self, Tone};
use crate::visit::Visit;

/// The value of `do` that discards an action, in a form for the Inbox.
pub(crate) const DISCARD: &str = "discard_action";

/// Describes an action on one line.
pub(crate) fn summary(action: &QueuedAction) -> String {
    let what = match &action.kind {
        ActionKind::Add => strings::queued_add().to_owned(),
        ActionKind::Comment { task } => strings::queued_comment(task),
        ActionKind::Reply { task } => strings::queued_reply(task),
        ActionKind::Approve { task, commit } => {
            strings::queued_approval(short_commit(commit), task)
        }
        ActionKind::Message { to } => strings::queued_message(ui::isolated(to)),
        ActionKind::Answer { message } => strings::queued_answer(message),
        ActionKind::Post { meeting: Some(id) } => strings::queued_meeting_post(id),
        ActionKind::Post { meeting: None } => strings::queued_post().to_owned(),
    };
    match one_line(action.text.lines().next().unwrap_or_default()) {
        text if text.is_empty() => what,
        text => format!("{what}: {}", ui::isolated(&text)),
    }
}

/// Renders the person's waiting actions, which every page shows.
pub(crate) fn waiting(visit: &Visit<'_>) -> Markup {
    let mut actions = posting::unsent(&visit.node().context);
    actions.retain(|action| action.refusal.is_none() && action.by == visit.person);
    let list = html! {
        details #queued-actions {
            summary { (strings::queued_count(actions.len())) }
            ul.rows {
                @for action in &actions {
                    li.row id={ "queued-" (action.id) } {
                        span.row-title { (ui::text(&summary(action))) }
                        div.row-meta { (discard_form(action, &visit.address.url())) }
                    }
                }
            }
        }
    };
    html! { @if !actions.is_empty() { (ui::callout(Tone::Attention, &list)) } }
}

/// Renders the tasks of the Inbox whose answer is queued. They have no items.
pub(crate) fn answered(pending: &Pending) -> Markup {
    html! {
        @if !pending.queued_answers.is_empty() {
            ul.rows #queued-answers {
                @for task in pending.tasks.iter().filter(|task| is_answered(pending, task)) {
                    li.row id={ "answered-" (task.id) } {
                        a.row-title href=(link(&["tasks", &task.id])) {
                            (ui::text(&reasons::title(task)))
                        }
                        span.row-detail { "#" (task.id) " · " (strings::answer_queued()) }
                    }
                }
            }
        }
    }
}

/// Renders the reason why an action was not applied, and all of its text.
pub(crate) fn refused(action: &QueuedAction) -> Markup {
    html! {
        @if let Some(why) = &action.refusal { p { (ui::sentence(&reasons::plain(why))) } }
        @if !action.text.is_empty() { (ui::output(&action.text)) }
        (discard_form(action, "/"))
    }
}

fn discard_form(action: &QueuedAction, back: &str) -> Markup {
    html! {
        form method="post" action="/" {
            (ui::hidden("id", &action.id.to_string())) (ui::hidden("back", back))
            button.small name="do" value=(DISCARD) data-confirm=(strings::discard_question()) {
                (strings::discard_action())
            }
        }
    }
}
