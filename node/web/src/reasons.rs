//! The texts that other crates have written, in the language of the request: reasons, errors,
//! warnings, notices, the details of events, and lists of changed settings.
//!
//! The reason why a task waits is a typed value, which `waiting.rs` words. The other texts are
//! stored in English, and `catalogue.rs` parses them into a template and its values (decision 173).
//! An unknown text is shown as it is. Use the result only for display.

mod catalogue;
#[cfg(test)]
mod tests;
mod waiting;

use catalogue::{Group, OWN};
use maud::Markup;
use nexus_contract::tasks::Task;
use nexus_domain::chat::CLUSTER;
use nexus_node_tools::people::DirectMessageView;

use crate::strings::Language;
use crate::ui;

/// The length of the catalogue's wording from which a text that anyone may have written counts as
/// a reason.
const DISTINCTIVE_BYTES: usize = 11;

/// Renders a reason.
pub(crate) fn render(reason: &str) -> Markup {
    ui::sentence(&sentence(reason))
}

/// Renders a translated reason without its advice, for a card. The task's page has the whole text.
pub(crate) fn brief(translated: &str) -> Markup {
    ui::sentence(without_commands(translated))
}

/// Translates a reason that stands alone.
pub(crate) fn sentence(reason: &str) -> String {
    capitalized(plain(reason))
}

/// Returns the translated reason why a task waits.
pub(crate) fn waiting(task: &Task) -> Option<String> {
    let work = task.board.as_ref()?;
    match Language::current() {
        Language::English => work.waiting.clone(),
        Language::Chinese => Some(waiting::chinese(&task.id, work.waiting_for.as_ref()?)),
    }
}

/// Returns the translated reason why a task would wait.
pub(crate) fn wait(id: &str, wait: &nexus_contract::board::Wait) -> String {
    match Language::current() {
        Language::English => nexus_node_format::waiting::describe_wait(id, wait),
        Language::Chinese => waiting::chinese(id, wait),
    }
}

/// Translates a reason.
pub(crate) fn plain(reason: &str) -> String {
    known(reason).unwrap_or_else(|| reason.to_owned())
}

/// Translates the texts that nexus puts where people and agents write too, such as a summary.
pub(crate) fn if_generated(text: &str) -> String {
    translate(text, &[Group::Reason], DISTINCTIVE_BYTES).unwrap_or_else(|| text.to_owned())
}

/// Returns the text of a message, which is translated if it is a notification from nexus.
pub(crate) fn message(message: &DirectMessageView) -> Option<String> {
    let text = message.text.as_deref()?;
    let groups = [Group::Notice, Group::Reason, Group::Error];
    let known = (message.with == CLUSTER).then(|| translate(text, &groups, 0));
    Some(known.flatten().unwrap_or_else(|| text.to_owned()))
}

/// Translates a message that nexus has posted in a room or a meeting.
pub(crate) fn notice(text: &str) -> String {
    translate(text, &[Group::Notice], 0).unwrap_or_else(|| text.to_owned())
}

/// Translates the summary of a meeting, unless a member has written it.
pub(crate) fn outcome(summary: &str) -> String {
    let is_own = ["Endorsed by ", "No decision: "].iter().any(|it| summary.starts_with(it));
    if is_own { notice(summary) } else { summary.to_owned() }
}

/// Translates the details of an event, unless they are the words of a person or an agent.
pub(crate) fn event(action: &str, detail: &str) -> String {
    let is_reason = action.starts_with("approval.") || action.starts_with("board.");
    translate(&format!("{action}: {detail}"), &[Group::Event], 0)
        .unwrap_or_else(|| if is_reason { plain(detail) } else { detail.to_owned() })
}

/// Translates a list of changed settings.
pub(crate) fn settings(change: &str) -> String {
    match Language::current() {
        Language::English => change.to_owned(),
        Language::Chinese => catalogue::chinese_settings(change),
    }
}

/// Translates the lines that nexus has added to a text of people or agents.
pub(crate) fn lines(text: &str) -> String {
    match Language::current() {
        Language::English => text.to_owned(),
        Language::Chinese => catalogue::chinese_lines(text),
    }
}

/// Returns a task's title, which is translated if nexus wrote it for a revert.
pub(crate) fn title(task: &Task) -> String {
    let title = task.display_title();
    let is_revert = task.board.as_ref().is_some_and(|work| work.reverts.is_some());
    if is_revert { plain(&title) } else { title }
}

/// Does the same as [`title`] where only the text of the title is known.
pub(crate) fn stored_title(title: &str) -> String {
    if title.starts_with("Revert task ") { plain(title) } else { title.to_owned() }
}

/// Returns a task's description, which is translated if nexus wrote it for a meeting's decision.
pub(crate) fn description(task: &Task) -> Option<String> {
    let text = task.text.as_deref()?;
    Some(if task.source_meeting_id.is_some() { meeting_task(text) } else { text.to_owned() })
}

/// Translates the description of a task from a meeting, unless a member has written it.
pub(crate) fn meeting_task(text: &str) -> String {
    if text.starts_with("Meeting ") { notice(text) } else { text.to_owned() }
}

/// Translates a reason or an error. Returns `None` if it is unknown, or the page is in English.
pub(crate) fn known(text: &str) -> Option<String> {
    translate(text, OWN, 0)
}

fn translate(text: &str, groups: &[Group], known_bytes_min: usize) -> Option<String> {
    match Language::current() {
        Language::English => None,
        Language::Chinese => Some(catalogue::parse_all(text, groups))
            .filter(|all| !all.is_empty() && catalogue::known_bytes(all) >= known_bytes_min)
            .map(|all| all.iter().map(catalogue::Reason::chinese).collect()),
    }
}

/// Capitalizes a reason that starts with a word which is no name. A name keeps its spelling.
fn capitalized(mut reason: String) -> String {
    if ["it ", "its ", "the ", "this ", "cannot ", "landed work "]
        .into_iter()
        .any(|word| reason.starts_with(word))
        && let Some(initial) = reason.get_mut(..1)
    {
        initial.make_ascii_uppercase();
    }
    reason
}

/// Cuts a reason before the clause that suggests a command.
fn without_commands(reason: &str) -> &str {
    let Some((before, _)) = reason.split_once("`nexus ").or_else(|| reason.split_once("`--"))
    else {
        return reason;
    };
    let marks = [". ", "? ", ": ", "。", "？", "："].into_iter();
    let end = marks.filter_map(|mark| Some(before.rfind(mark)? + mark.len())).max();
    let cause = end.and_then(|end| before.get(..end));
    cause.map_or(reason, |cause| cause.trim_end_matches([' ', ':', '：']))
}
