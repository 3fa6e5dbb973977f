//! Approval cards: an agent's command, edit or question, with buttons to answer it.

use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_contract::approvals::{AnswerRequest, ApprovalView, QUESTION_TOOL};
use nexus_contract::browsers::PERSON;
use nexus_node_format::approval::{UNAVAILABLE, fields, one_line, requester, tool};
use nexus_node_format::time;
use serde_json::{Map, Value};

use super::session::coloured;
use crate::address::{Form, link};
use crate::ui;
use crate::visit::Visit;

/// The maximum number of questions on a card. More must be answered in the terminal.
const QUESTIONS_MAX: usize = 8;
/// The maximum number of options for each question.
const OPTIONS_MAX: usize = 16;

/// Renders the card of an approval.
pub(crate) fn approval_card(approval: &ApprovalView) -> Markup {
    let target = format!("{}:{}@{}", approval.agent, approval.session_id, approval.device);
    let is_question = approval.tool == QUESTION_TOOL;
    html! {
        form.card method="post" action="/agents" id=(format!("approval-{}", approval.id)) {
            p {
                a href=(link(&["agents", &target])) { bdi { (requester(approval)) } }
                @if is_question { " asks" }
                @else { " wants to use " b { bdi { (tool(approval)) } } }
                @if !approval.workspace.is_empty() {
                    ", in " code { (one_line(&approval.workspace)) }
                }
                " " span.quiet { (ui::time(&approval.asked_at)) }
            }
            input type="hidden" name="stays" value="yes";
            input type="hidden" name="approval" value=(approval.id);
            @if is_question {
                (questions(&approval.input))
                div.row {
                    button.main name="do" value="allow" { "Answer" }
                    button name="do" value="deny" { "Refuse to answer" }
                }
            } @else {
                (details(approval))
                div.row {
                    button.main name="do" value="allow" disabled[approval.input.is_null()] {
                        "Allow"
                    }
                    button name="do" value="deny" { "Deny" }
                }
            }
        }
    }
}

/// Renders the outcomes of recent approvals, so that none disappears silently.
pub(crate) fn resolved_approvals(visit: &Visit<'_>) -> Result<Markup, ApiError> {
    let events = visit.node().agents.approver.resolved_approvals()?;
    Ok(html! {
        @if !events.is_empty() {
            section #settled aria-labelledby="asked" {
                h2 #asked { "Recent approval requests" }
                ul.plain {
                    @for event in &events {
                        li {
                            b { bdi { (event.target.as_deref().unwrap_or_default()) } } ": "
                            bdi { (event.detail.as_deref().unwrap_or_default()) }
                            @if event.actor.starts_with(PERSON) {
                                ", by " (visit.name_of(&event.actor))
                            }
                            " " span.quiet { (ui::time(&time::text(event.at))) }
                        }
                    }
                }
            }
        }
    })
}

/// Shows the fields of a tool's input.
fn details(approval: &ApprovalView) -> Markup {
    html! {
        @if approval.input.is_null() {
            p.quiet { (UNAVAILABLE) }
        } @else {
            @for (name, text) in fields(approval) {
                p.quiet { bdi { (name) } }
                pre.code-block.whole dir="ltr" {
                    @if name.rsplit('.').next() == Some("diff") { (coloured(&text)) }
                    @else { (text) }
                }
            }
        }
    }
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
            fieldset {
                legend { bdi { (text(question, "question")) } }
                input type="hidden" name=(format!("q{at}")) value=(text(question, "question"));
                @for (index, option) in options.take(OPTIONS_MAX).enumerate() {
                    label {
                        @if is_multiple {
                            input type="checkbox" name=(format!("q{at}-{index}"))
                                value=(text(option, "label"));
                        } @else {
                            input type="radio" name=(format!("q{at}-0"))
                                value=(text(option, "label"));
                        }
                        " " bdi { (text(option, "label")) } " "
                        span.quiet { bdi { (text(option, "description")) } }
                    }
                }
                label {
                    span { "Or your own answer" }
                    input name=(format!("q{at}-own")) dir="auto" autocomplete="off";
                }
            }
        }
    }
}

/// Sends an answer to an agent.
pub(super) async fn answer(visit: &Visit<'_>, form: &Form) -> Result<(), ApiError> {
    let allow = form.get("do") == "allow";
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
    let request = AnswerRequest { id, allow, answers, by: None };
    let approver = &visit.node().agents.approver;
    approver.answer(visit.person, request, form.request_id("answer").as_deref()).await.map(drop)
}
