//! Consent cards: the change that another machine chose, with buttons to answer.

use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_contract::consent::{Answer, ConsentKind, ConsentRequest};
use nexus_node_tools::consent;
use nexus_rt::terminal::revealed;

use crate::address::{Form, link};
use crate::strings::inbox as strings;
use crate::ui;
use crate::visit::Visit;

/// Renders a request. Its change is never clipped, and invisible characters are shown.
pub(super) fn card(visit: &Visit<'_>, request: &ConsentRequest) -> Markup {
    let from = ui::isolated(&request.people.join(", "));
    let machines = ui::isolated(&request.machines.join(", "));
    let question = match request.kind {
        ConsentKind::Task => strings::consent_task(&from, &machines),
        ConsentKind::Push => strings::consent_push(&from, &machines),
        ConsentKind::Settings => strings::consent_settings(&from, &machines),
        ConsentKind::Head => strings::consent_head(&from, &machines),
    };
    let change = if request.kind == ConsentKind::Settings {
        crate::reasons::settings(&request.change)
    } else {
        crate::reasons::lines(&request.change)
    };
    let may_trust = visit.check_may_grant().is_ok();
    html! {
        div.approval {
            form.stack method="post" action="/" {
                (ui::hidden("consent", &request.id))
                p { (question) }
                // A title is part of the prompt, and the row's preview clips it.
                @if request.task.is_some() { pre.output dir="ltr" { (revealed(&request.title)) } }
                pre.output.approval-text dir="ltr" { (revealed(&change)) }
                // Consent applies to the exact text, in which a line may only look like nexus's.
                @if change != request.change {
                    details.fold id={ "original-" (request.id) } {
                        summary { (strings::consent_original()) }
                        pre.output.approval-text dir="ltr" { (revealed(&request.change)) }
                    }
                }
                div.actions.approval-buttons {
                    button.primary name="do" value="consent_once" data-key="a" {
                        (strings::consent_once()) (ui::key("a"))
                    }
                    @if may_trust {
                        button name="do" value="consent_always" { (strings::consent_always(&from)) }
                    }
                    button.danger name="do" value="consent_decline" data-key="d" {
                        (strings::consent_decline()) (ui::key("d"))
                    }
                }
                @if may_trust { p.muted.small { (strings::consent_always_text(&from)) } }
            }
        }
        @if let Some(id) = &request.task {
            a.small.inbox-link href=(link(&["tasks", id])) {
                (crate::strings::tasks::open_other(id))
            }
        }
    }
}

/// Answers the form's request. A phone cannot answer "always", which amounts to a grant.
pub(super) async fn answer(visit: &Visit<'_>, form: &Form, answer: Answer) -> Result<(), ApiError> {
    if answer == Answer::Always {
        visit.check_may_grant()?;
    }
    consent::answer(&visit.node().context, visit.person, form.get("consent"), answer).await?;
    Ok(())
}
