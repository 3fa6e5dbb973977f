//! Renders a tool call: one line with its outcome, which expands to its input, output and edits.

use maud::{Markup, html};
use nexus_contract::directory::State;
use nexus_contract::timeline::{FileEdit, ToolKind, ToolStatus, ToolUse};
use nexus_vendors::sessions::text::one_line;

use super::badges;
use crate::strings::agents as strings;
use crate::ui::{self, Load, Tone, lucide};
use crate::{markdown, review};

/// The maximum length of a message or an output line that a call shows without being expanded.
const LINE_CHARS_MAX: usize = 200;

/// Renders a call. `url` has its details, and `state` is that of its agent if the call belongs to
/// the turn in progress.
pub(super) fn render(
    id: &str,
    call: &ToolUse,
    url: &str,
    state: Option<State>,
    time: &Markup,
) -> Markup {
    let has_failed = call.status == ToolStatus::Failed;
    let (symbol, label) = heading(call);
    let is_prose = matches!(call.kind, ToolKind::Message | ToolKind::Post);
    let plain = is_prose.then(|| markdown::plain(&call.summary, LINE_CHARS_MAX));
    let line = html! {
        (ui::icon(symbol))
        span.tool-label { (label) } " "
        span.tool-summary.tool-code[!is_prose] {
            @if !is_join(call) { (ui::text(plain.as_deref().unwrap_or(call.summary.as_str()))) }
        }
        span.tool-time { (time) }
        @if has_failed {
            @match call.exit_code {
                Some(code) => { (ui::badge(Tone::Danger, &strings::exit_code(code))) }
                None => { (ui::badge(Tone::Danger, strings::failed())) }
            }
            @if let Some(line) = last_line(&call.output) { span.tool-error { (ui::text(&line)) } }
        } @else if call.status == ToolStatus::Unknown && let Some(state) = state {
            (badges::state(state))
        }
    };
    let is_empty = call.input.is_empty() && call.output.is_empty() && !call.is_partial;
    let is_repeated = call.input == call.summary;
    html! {
        @if is_empty {
            div.tool.tool-failed[has_failed] id=(id) { div.tool-line { (line) } }
        } @else {
            details.tool.tool-failed[has_failed] id=(id) data-row {
                summary.tool-line { (line) }
                div.tool-body.tool-repeated[is_repeated] {
                    @if call.is_partial {
                        (ui::part(&format!("{id}-part"), url, strings::details(), Load::Visible))
                    } @else {
                        (details(id, call))
                    }
                }
            }
        }
    }
}

/// Renders the input, edits, output and exit code of a call.
pub(super) fn details(id: &str, call: &ToolUse) -> Markup {
    let is_prose = matches!(call.kind, ToolKind::Message | ToolKind::Post);
    let has_failed = call.status == ToolStatus::Failed;
    // The result of a message or an edit only confirms it.
    let has_output = has_failed || !(is_prose || call.kind == ToolKind::Edit);
    html! {
        div.tool-details.tool-one-file[call.edits.len() == 1] {
            @if is_prose { (markdown::render(&call.input)) }
            @else if !call.input.is_empty() { div.tool-input { (ui::output(&call.input)) } }
            @for (index, edit) in call.edits.iter().enumerate() {
                (diff(&format!("{id}-edit-{index}"), edit))
            }
            @if has_output && !call.output.trim().is_empty() {
                span.tool-caption { (strings::output()) }
                (ui::output(call.output.trim_end()))
            } @else if has_output && call.status != ToolStatus::Unknown {
                span.tool-caption { (strings::no_output()) }
            }
            // The line of a failed call has its exit code.
            @if has_output && !has_failed && let Some(code) = call.exit_code {
                span.tool-caption { (strings::exit_code(code)) }
            }
            @if call.is_partial { span.tool-caption { (strings::shortened()) } }
        }
    }
}

fn diff(id: &str, edit: &FileEdit) -> Markup {
    match edit {
        FileEdit::Patch { path, hunks } => {
            let path = path.replace(['\n', '\r', '\t'], " ");
            review::patch(id, &format!("--- a/{path}\n+++ b/{path}\n{hunks}"))
        }
        FileEdit::Replace { path, old, new } => review::edit(path, old, new),
    }
}

/// Returns the icon and the words before a call's summary.
fn heading(call: &ToolUse) -> (icondata_core::Icon, String) {
    let name = ui::isolated(&call.name);
    let to = ui::isolated(&call.recipient);
    let has_failed = call.status == ToolStatus::Failed;
    match call.kind {
        ToolKind::Command => (lucide::LuSquareTerminal, strings::command().to_owned()),
        ToolKind::Edit => (lucide::LuFilePen, strings::edit().to_owned()),
        ToolKind::Read => (lucide::LuFileText, strings::read().to_owned()),
        ToolKind::Search => (lucide::LuSearch, strings::search().to_owned()),
        ToolKind::Message | ToolKind::Post if has_failed => {
            (lucide::LuSend, strings::not_sent().to_owned())
        }
        ToolKind::Message if to.is_empty() => (lucide::LuSend, strings::replied().to_owned()),
        ToolKind::Message => (lucide::LuSend, strings::sent_to(to)),
        ToolKind::Post if to.is_empty() => (lucide::LuMessageSquare, strings::posted().to_owned()),
        ToolKind::Post => (lucide::LuMessageSquare, strings::posted_in(to)),
        ToolKind::Nexus => {
            let label = match call.name.as_str() {
                "read" => strings::read_mail().to_owned(),
                "read_messages" => strings::read_chat().to_owned(),
                "peers" => strings::listed_agents().to_owned(),
                "set_profile" => strings::updated_profile().to_owned(),
                "room" if is_join(call) => strings::joined_room().to_owned(),
                "room" => strings::used_room().to_owned(),
                "board" => strings::used_board().to_owned(),
                _ => strings::nexus_tool(name),
            };
            (lucide::LuNetwork, label)
        }
        ToolKind::Other => (lucide::LuWrench, name),
    }
}

/// Returns whether a call joined a chat room.
fn is_join(call: &ToolUse) -> bool {
    call.kind == ToolKind::Nexus
        && call.name == "room"
        && call.summary == "join"
        && call.status != ToolStatus::Failed
}

/// Returns the last line of an output, where programs sum up a failure.
fn last_line(output: &str) -> Option<String> {
    let plain = anstream::adapter::strip_str(output).to_string();
    plain.lines().rfind(|line| !line.trim().is_empty()).map(|it| one_line(it, LINE_CHARS_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_command_shows_its_exit_code_and_last_line_unexpanded() {
        let bad = "<script>\u{202e}".to_owned();
        let call = ToolUse {
            kind: ToolKind::Command,
            summary: bad.clone(),
            output: format!("{bad}\n\u{1b}[31mFAILED (errors=1)\u{1b}[0m\n"),
            input: bad,
            status: ToolStatus::Failed,
            exit_code: Some(3),
            ..ToolUse::default()
        };
        let shown = render("t", &call, "/", None, &html! {}).into_string();
        let (line, _) = shown.split_once("</summary>").unwrap();
        for part in ["tool-failed", "Exit code 3", ">FAILED (errors=1)<"] {
            assert!(line.contains(part), "{part}: {line}");
        }
        assert!(!shown.contains("<script") && !shown.contains('\u{202e}'), "{shown}");
    }
}
