//! The page of decisions, with forms to open, vote on and settle them.

use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_contract::decisions::{Decide, DecideInput, Decision, State};
use nexus_node_format::names::shown_name;

use crate::address::Form;
use crate::layout::View;
use crate::visit::Visit;
use crate::{principles, ui};

/// `/decisions`
pub(crate) async fn list(visit: &Visit<'_>) -> Result<View, ApiError> {
    let all = DecideInput::default();
    let (found, principles) =
        tokio::try_join!(visit.query::<Decide>(&all), principles::list(visit))?;
    let body = html! {
        h1 { "Votes" }
        details #new {
            summary { "New vote" }
            form.say method="post" action="/decisions" {
                (ui::line_field("question", "Question", true))
                (ui::text_field("options", "Options (one per line; the first is the default)", ""))
                div.fields {
                    (ui::line_field("room", "Room (empty: everybody votes)", false))
                    (ui::line_field("within", "Time to vote (empty: 5m)", false))
                    (ui::line_field("percent", "Percent who must agree (empty: 51)", false))
                }
                div.row { button.main name="do" value="open" { "Start the vote" } }
            }
        }
        @if found.decisions.is_empty() {
            p.empty {
                "No votes yet. Use New vote to ask agents and people to choose an option."
            }
        }
        @for decision in &found.decisions { (card(visit, decision, "")) }
        (principles)
    };
    Ok(View::new("Votes", body))
}

/// Renders the decisions that wait for the person.
pub(crate) fn waiting(visit: &Visit<'_>, decisions: &[Decision]) -> Markup {
    html! {
        @if !decisions.is_empty() {
            section #to-settle aria-labelledby="decisions" {
                h2 #decisions { "Votes" }
                @for decision in decisions { (card(visit, decision, "yes")) }
            }
        }
    }
}

fn card(visit: &Visit<'_>, decision: &Decision, stays: &str) -> Markup {
    let is_asked = decision.missing.iter().any(|who| who.id == visit.person);
    let (action, label) = match decision.state {
        State::Voting if is_asked => ("vote", "Vote for"),
        State::Voting | State::Escalated => ("settle", "Decide it yourself"),
        State::Decided => ("reopen", "Reopen"),
    };
    html! {
        form.card.decision id={ "decision-" (decision.id) } method="post" action="/decisions" {
            input type="hidden" name="id" value=(decision.id);
            input type="hidden" name="round" value=(decision.round);
            input type="hidden" name="do" value=(action);
            input type="hidden" name="stays" value=(stays);
            p {
                b { bdi { (decision.question) } }
                span.quiet { " #" (decision.id) " in " (decision.room) }
            }
            @if let Some(criterion) = &decision.criterion { (ui::user_text(criterion)) }
            @for why in &decision.reopened { p.quiet { "Reopened by " bdi { (why) } } }
            ul.plain {
                @for vote in &decision.votes {
                    li {
                        (ui::actor(&vote.by)) ": " bdi { (vote.option) } " "
                        bdi.quiet { (vote.why) }
                    }
                }
            }
            p { (status_line(decision)) }
            @if decision.state == State::Decided {
                details {
                    summary { (label) }
                    (ui::line_field("text", "New evidence", true))
                    button { "Vote again" }
                }
            } @else {
                div.row {
                    (label) ":"
                    @for option in &decision.options {
                        button name="option" value=(option) { bdi { (option) } }
                    }
                }
            }
        }
    }
}

fn status_line(decision: &Decision) -> Markup {
    let until = ui::time(decision.until.as_deref().unwrap_or_default());
    html! {
        @if let Some((option, by)) = decision.decided.as_ref().zip(decision.decided_by.as_ref()) {
            (ui::badge("good", "decided")) " by " (shown_name(by, by)) ": " b { bdi { (option) } }
        } @else if decision.state == State::Voting {
            (ui::badge("fair", "voting")) " until " (until) "; " (decision.needed) " must agree"
            @for who in &decision.missing { " · " (ui::actor(who)) " has not voted" }
        } @else {
            (ui::badge("bad", "needs a person")) " by " (until) ", or the default "
            b { bdi { (decision.default) } } " applies"
        }
    }
}

/// Opens a decision, or acts on one.
pub(crate) async fn submit(visit: &Visit<'_>, form: &Form) -> Result<(), ApiError> {
    let input = DecideInput {
        action: form.action()?,
        id: form.number("id")?,
        round: form.number("round")?,
        option: form.optional("option"),
        text: form.optional("text"),
        question: form.optional("question"),
        options: form.lines("options"),
        default: None,
        within: form.optional("within"),
        percent: form.number("percent")?,
        room: form.optional("room"),
    };
    visit.call::<Decide>(form.request_id("decide"), &input).await.map(drop)
}
