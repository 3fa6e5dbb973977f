//! Approval cards: an agent's command, edit or question, with buttons to answer it.

use maud::{Markup, html};
use nexus_contract::approvals::{AnswerRequest, ApprovalView, QUESTION_TOOL};
use nexus_contract::coding_tool::CodingAgents;
use nexus_contract::{ApiError, Tool as _};
use nexus_node_format::approval::{Action, fields, one_line, tool};
use nexus_node_tools::inbox::approval_key;
use serde_json::{Map, Value};

use crate::address::Form;
use crate::review;
use crate::strings::{inbox as strings, ui as words};
use crate::ui::{self, Tone, lucide};
use crate::visit::Visit;

/// The maximum number of questions on a card. More must be answered in the terminal.
const QUESTIONS_MAX: usize = 8;
/// The maximum number of options for each question.
const OPTIONS_MAX: usize = 16;
/// The largest text that is shown as a diff. A larger one is shown as plain text, which is never
/// folded.
const DIFF_LINES_MAX: usize = 200;
const DIFF_LINE_BYTES_MAX: usize = 500;

/// Renders an approval with its buttons.
pub(crate) fn approval_card(visit: &Visit<'_>, approval: &ApprovalView) -> Markup {
    let key = approval_key(&approval.id);
    visit.note_shown(key.clone());
    let hidden = html! {
        (ui::hidden("approval", &approval.id)) (ui::hidden("back", &visit.address.path()))
    };
    let dialog = format!("deny-{key}");
    let is_unknown = approval.input.is_null();
    // Without the folder either, the machine may not have answered in time.
    if is_unknown && approval.workspace.is_empty() {
        visit.note_incomplete();
    }
    let has_rule = visit.check_may_grant().is_ok()
        && visit.node().agents.repository_rules.can_allow(&approval.id);
    html! {
        div.approval id=(format!("answer-{key}")) {
            form.stack method="post" action="/" {
                (hidden)
                @if let Some(action) = Action::of(approval) {
                    (action_form(&action, &approval.device))
                } @else if approval.tool == QUESTION_TOOL && !is_unknown {
                    (questions(&approval.input))
                    div.actions.approval-buttons {
                        button.primary name="do" value="allow" { (strings::answer()) }
                        button name="do" value="deny" { (strings::refuse()) }
                    }
                } @else {
                    (details(&key, approval))
                    (buttons(&dialog, is_unknown, has_rule))
                }
            }
            (ui::dialog(&dialog, strings::deny_with_reason(), &html! {
                form.stack method="post" action="/" {
                    (hidden)
                    (ui::text_field("reason", strings::reason(), "", false))
                    div.actions.end {
                        button type="button" popovertarget=(dialog) popovertargetaction="hide" {
                            (words::cancel())
                        }
                        button.primary name="do" value="deny" { (strings::deny()) }
                    }
                }
            }))
        }
    }
}

/// Renders a request to let an agent answer a colleague.
fn action_form(action: &Action, machine: &str) -> Markup {
    html! {
        p { strong { (crate::reasons::render(&action.question)) } }
        @if !action.message.is_empty() { pre.output.approval-text dir="auto" { (action.message) } }
        p.muted.small { (crate::reasons::render(&action.effect)) }
        div.approval-origin { (ui::chip(lucide::LuServer, machine)) }
        div.actions.approval-buttons {
            button.primary name="do" value="allow" data-key="a" {
                (strings::allow()) (ui::key("a"))
            }
            button name="do" value="deny" data-key="d" { (strings::deny()) (ui::key("d")) }
        }
    }
}

fn buttons(deny_dialog: &str, is_unknown: bool, has_rule: bool) -> Markup {
    html! {
        div.actions.approval-buttons {
            button.primary name="do" value="allow" data-key="a" disabled[is_unknown] {
                (strings::allow()) (ui::key("a"))
            }
            button name="do" value="allow_session" data-key="s" disabled[is_unknown]
                title=(strings::allow_session_text()) { (strings::allow_session()) (ui::key("s")) }
            @if has_rule {
                button name="do" value="allow_repository" title=(strings::allow_repository_text()) {
                    (strings::allow_repository())
                }
            }
            button.danger type="button" popovertarget=(deny_dialog) data-key="d" {
                (strings::deny_with_reason()) (ui::key("d"))
            }
        }
    }
}

/// Shows every field of a tool's input in full, and each only once.
fn details(key: &str, approval: &ApprovalView) -> Markup {
    if approval.input.is_null() {
        return ui::callout(Tone::Attention, &html! { (strings::unavailable()) });
    }
    let mut fields = fields(approval);
    let folder = one_line(&approval.workspace);
    let edit = take_edit(&mut fields, &folder);
    let is_command = fields.iter().any(|it| it.0 == "command");
    fields.retain(|(name, text)| name != "cwd" || *text != folder);
    let name = translated_tool(&tool(approval));
    let is_long = |name: &str, text: &str| name == "command" || text.contains('\n');
    let (blocks, facts): (Vec<_>, Vec<_>) = fields.iter().partition(|it| is_long(&it.0, &it.1));
    html! {
        @if let Some(edit) = edit { (edit) }
        @for (at, (name, text)) in blocks.into_iter().enumerate() {
            @if name == "command" {
                pre.output.approval-command dir="ltr" title=(strings::command()) {
                    (translated_command(approval, text))
                }
            } @else if name.ends_with(".diff") && text.starts_with("@@") && fits_diff(text) {
                p.muted.small { (ui::text(name)) }
                (review::patch(&format!("{key}-{at}"), text))
            } @else {
                p.muted.small { (ui::text(name)) }
                pre.output.approval-text dir="ltr" { (text) }
            }
        }
        @if !facts.is_empty() {
            dl.facts.approval-facts {
                @for (name, text) in facts {
                    @if is_command && name == "description" { dt { (strings::agent_reason()) } }
                    @else { dt { (ui::text(name)) } }
                    dd dir="ltr" { (text) }
                }
            }
        }
        div.approval-origin {
            span title=(strings::tool()) { (ui::chip(lucide::LuWrench, &name)) }
            (ui::chip(lucide::LuServer, &approval.device))
            @if !approval.workspace.is_empty() {
                (ui::chip(lucide::LuFolder, &folder))
            }
        }
    }
}

/// Renders an edit as a diff, and removes the fields that the diff shows. A path inside `folder` is
/// shown relative to that folder.
fn take_edit(fields: &mut Vec<(String, String)>, folder: &str) -> Option<Markup> {
    let get = |name: &str| fields.iter().find(|it| it.0 == name).map(|it| it.1.as_str());
    let old = get("old_string")?;
    let new = get("new_string")?;
    let path = get("file_path")?;
    if !fits_diff(old) || !fits_diff(new) {
        return None;
    }
    let relative = path.strip_prefix(folder).and_then(|it| it.strip_prefix('/'));
    let relative = relative.filter(|it| !folder.is_empty() && !it.starts_with('/'));
    let diff = review::edit(relative.unwrap_or(path), old, new);
    fields.retain(|(name, text)| match name.as_str() {
        "file_path" | "old_string" | "new_string" => false,
        "replace_all" => text != "false",
        _ => true,
    });
    Some(diff)
}

/// Translates the description of an MCP server's tool. Any other tool has only a name.
pub(super) fn translated_tool(tool: &str) -> String {
    if tool.starts_with("the ") { crate::reasons::plain(tool) } else { tool.to_owned() }
}

/// Translates the sentence that stands for the command of a call to the tool for coding agents.
pub(super) fn translated_command(approval: &ApprovalView, command: &str) -> String {
    let is_own = approval.tool == CodingAgents::NAME;
    if is_own { crate::reasons::plain(command) } else { command.to_owned() }
}

fn fits_diff(text: &str) -> bool {
    text.lines().count() <= DIFF_LINES_MAX
        && text.lines().all(|line| line.len() <= DIFF_LINE_BYTES_MAX)
}

fn questions(input: &Value) -> Markup {
    let text = |value: &Value, name: &str| {
        value.get(name).and_then(Value::as_str).unwrap_or_default().to_owned()
    };
    let all = input.get("questions").and_then(Value::as_array).into_iter().flatten();
    html! {
        @for (at, question) in all.take(QUESTIONS_MAX).enumerate() {
            @let is_multiple = question.get("multiSelect") == Some(&Value::Bool(true));
            @let options = question.get("options").and_then(Value::as_array).into_iter().flatten();
            fieldset.approval-question {
                legend { (ui::text(&text(question, "question"))) }
                input type="hidden" name=(format!("q{at}")) value=(text(question, "question"));
                @for (index, option) in options.take(OPTIONS_MAX).enumerate() {
                    label.check {
                        @if is_multiple {
                            input type="checkbox" name=(format!("q{at}-{index}"))
                                value=(text(option, "label"));
                        } @else {
                            input type="radio" name=(format!("q{at}-0"))
                                value=(text(option, "label"));
                        }
                        span {
                            (ui::text(&text(option, "label"))) " "
                            span.muted.small { (ui::text(&text(option, "description"))) }
                        }
                    }
                }
                input name=(format!("q{at}-own")) dir="auto" autocomplete="off"
                    aria-label=(strings::own_answer()) placeholder=(strings::own_answer());
            }
        }
    }
}

/// Sends an answer to an agent.
pub(super) async fn answer(visit: &Visit<'_>, form: &Form) -> Result<(), ApiError> {
    let for_session = form.get("do") == "allow_session";
    let for_repository = form.get("do") == "allow_repository";
    if for_repository {
        visit.check_may_grant()?;
        visit.node().agents.repository_rules.always_allow(form.get("approval"))?;
    }
    let allow = form.get("do") == "allow" || for_session || for_repository;
    let mut answers = Map::new();
    for at in 0..QUESTIONS_MAX {
        // Browsers send line endings as CRLF.
        let question = form.get(&format!("q{at}")).replace("\r\n", "\n");
        if question.is_empty() || !allow {
            break;
        }
        let chosen = (0..OPTIONS_MAX).filter_map(|index| form.optional(&format!("q{at}-{index}")));
        let all: Vec<String> = chosen.chain(form.optional(&format!("q{at}-own"))).collect();
        answers.insert(question, all.join(", ").into());
    }
    let id = form.get("approval").to_owned();
    let reason = form.optional("reason");
    let request = AnswerRequest { id, allow, answers, for_session, reason, by: None };
    let approver = &visit.node().agents.approver;
    approver.answer(visit.person, request, form.request_id("answer").as_deref()).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn edit_path_is_relative_only_inside_the_folder() {
        for (folder, is_relative) in [("/srv/shop", true), ("/srv/sh", false), ("", false)] {
            let input = [("file_path", "/srv/shop/a.py"), ("old_string", "a"), ("new_string", "b")];
            let mut fields = input.map(|(name, text)| (name.to_owned(), text.to_owned())).to_vec();
            let shown = take_edit(&mut fields, folder).unwrap().into_string();
            assert!(shown.contains("a.py"), "{shown}");
            assert_eq!(shown.contains("/srv/shop/"), !is_relative, "{shown}");
        }
    }
}
