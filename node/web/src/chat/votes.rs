//! Votes: their cards, the list of all, and the forms that ask, cast, settle and reopen them.

use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_contract::chat::GLOBAL;
use nexus_contract::decisions::{Decide, DecideInput, Decision, State};
use nexus_domain::rooms::is_named;
use nexus_node_format::names::shown_name;

use super::list::ChatList;
use super::{room_label, room_path};
use crate::address::Form;
use crate::markdown;
use crate::strings::chat as strings;
use crate::ui::{self, Tone, lucide};
use crate::view::View;
use crate::visit::Visit;

/// The page of all votes, to which their forms post.
const PATH: &str = "/chat?view=votes";
/// The number of options that have a key.
const KEYS_MAX: usize = 9;

/// `/chat?view=votes`
pub(super) async fn list(visit: &Visit<'_>) -> Result<View, ApiError> {
    let before = visit.address.get("before").and_then(|id| id.parse().ok());
    let all = DecideInput { before, ..DecideInput::default() };
    let (found, list) =
        tokio::try_join!(visit.query::<Decide>(&all), Box::pin(ChatList::load(visit)))?;
    let rooms = list.rooms.iter().map(|room| match room.id.as_str() {
        GLOBAL => (GLOBAL, strings::everyone().to_owned()),
        id if is_named(id) => (id, room_label(id)),
        id => (id, ui::isolated(&room.topic)),
    });
    let rooms: Vec<(&str, String)> = rooms.collect();
    let rooms: Vec<(&str, &str)> = rooms.iter().map(|(id, title)| (*id, title.as_str())).collect();
    let body = html! {
        div.chat-page {
            @if found.decisions.is_empty() {
                (ui::empty(lucide::LuVote, strings::no_votes(), strings::votes_hint(), &html! {
                    button type="button" popovertarget="new-vote" { (strings::ask_vote()) }
                }))
            }
            @for decision in &found.decisions {
                (render(visit, decision, &decision.id.to_string(), Place::List))
            }
            @if found.more {
                @let last = found.decisions.last().map(|it| it.id).unwrap_or_default();
                @let older = format!("{PATH}&before={last}");
                a.button #older-votes href=(older) { (strings::older_votes()) }
            }
        }
        (ask_dialog(&ui::select_field("room", strings::room(), GLOBAL, &rooms), PATH))
    };
    let view = View::new(strings::votes(), body).actions(html! {
        button.primary type="button" popovertarget="new-vote" data-key="c" {
            (strings::ask_vote()) (ui::key("c"))
        }
    });
    Ok(list.beside(visit, PATH, view))
}

/// Renders the dialog that opens a vote. `room` is the field that names its room.
pub(super) fn ask_dialog(room: &Markup, back: &str) -> Markup {
    let body = html! {
        form.stack method="post" action=(PATH) {
            (ui::hidden("back", back))
            (ui::line_field("question", strings::question(), "", true))
            (ui::text_field("options", strings::options(), "", true))
            p.muted.small { (strings::options_hint()) }
            (ui::line_field("default", strings::default_field(), "", false))
            (room)
            div.fields {
                label.field {
                    span { (strings::time_to_vote()) }
                    input name="within" list="vote-times" placeholder="5m" autocomplete="off";
                }
                (ui::line_field("percent", strings::percent(), "51", false))
            }
            datalist #vote-times {
                @for time in ["5m", "30m", "2h", "1d"] { option value=(time) {} }
            }
            div.actions.end { button.primary name="do" value="open" { (strings::start_vote()) } }
        }
    };
    ui::dialog("new-vote", strings::ask_vote(), &body)
}

/// The surroundings of a vote's card.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Place {
    /// Its room.
    Room,
    /// The list of votes, where it links to its room.
    List,
    /// A row of the Inbox, where its options also have keys.
    Inbox,
}

/// Renders a vote for the Inbox. Its forms return to the current page.
pub(crate) fn vote_form(visit: &Visit<'_>, decision: &Decision) -> Markup {
    render(visit, decision, &format!("form-{}", decision.id), Place::Inbox)
}

/// Renders a vote in its room, with the element id `vote-{key}`.
pub(super) fn card(visit: &Visit<'_>, decision: &Decision, key: &str) -> Markup {
    render(visit, decision, key, Place::Room)
}

fn render(visit: &Visit<'_>, decision: &Decision, key: &str, place: Place) -> Markup {
    let is_asked = decision.missing.iter().any(|who| who.id == visit.person);
    let may_vote = decision.may_vote.iter().any(|who| who.id == visit.person);
    let (tone, state, action) = match decision.state {
        State::Voting if is_asked => (Tone::Attention, strings::waits_for_you(), Some("vote")),
        State::Voting => (Tone::Active, strings::voting(), may_vote.then_some("vote")),
        State::Escalated => (Tone::Attention, strings::needs_person(), Some("settle")),
        State::Decided => (Tone::Success, strings::decided(), None),
        State::Undecided => (Tone::Neutral, strings::vote_undecided(), None),
    };
    // An earlier page of a room is only a part of the page that the person is on.
    let back = visit.address.with(&[("before", "")]);
    let fields = |action: &str| {
        html! {
            (ui::hidden("id", &decision.id.to_string()))
            (ui::hidden("round", &decision.round.to_string()))
            (ui::hidden("do", action)) (ui::hidden("back", &back))
        }
    };
    let has_settle_dialog = decision.state == State::Voting && !is_asked;
    let dialog = format!("vote-{key}-dialog");
    // The row of the Inbox already says that a vote waits.
    let has_head = place != Place::Inbox || decision.state != State::Voting;
    html! {
        section.card.chat-card.vote id={ "vote-" (key) } {
            @if has_head {
                div.chat-card-head {
                    (ui::icon(lucide::LuVote)) (strings::vote_number(decision.id))
                    (ui::badge(tone, state))
                    span.push { (deadline(decision)) }
                }
            }
            p.vote-question { (ui::text(&decision.question)) }
            @if let Some(criterion) = &decision.criterion { (markdown::render(criterion)) }
            @for why in &decision.reopened {
                p.muted.small { (strings::reopened_by(ui::isolated(why))) }
            }
            @if let Some(action) = action {
                form.vote-options method="post" action=(PATH) {
                    (fields(action)) (options(decision, true, place == Place::Inbox))
                }
            } @else {
                div.vote-options { (options(decision, false, false)) }
            }
            (voters(decision))
            div.actions {
                p.muted.small.vote-status { (status_line(decision)) }
                @if !has_head { p.muted.small { (deadline(decision)) } }
                @if place != Place::Room {
                    a.small href=(room_path(&decision.room)) {
                        (strings::open_in(room_label(&decision.room)))
                    }
                }
                @if decision.state.is_closed() {
                    button.small.push type="button" popovertarget=(dialog) { (strings::reopen()) }
                } @else if has_settle_dialog {
                    button.small.push type="button" popovertarget=(dialog) { (strings::settle()) }
                }
            }
            @if decision.state.is_closed() {
                (reopen_dialog(&dialog, &fields("reopen")))
            } @else if has_settle_dialog {
                (settle_dialog(&dialog, &fields("settle"), decision))
            }
        }
    }
}

/// Renders the options with their numbers of votes.
fn options(decision: &Decision, are_buttons: bool, has_keys: bool) -> Markup {
    let asked = decision.votes.len() + decision.missing.len();
    html! {
        @for (index, option) in decision.options.iter().enumerate() {
            @let count = decision.votes.iter().filter(|vote| vote.option == *option).count();
            @let is_chosen = decision.decided.as_ref() == Some(option);
            @let key = (has_keys && index < KEYS_MAX).then(|| (index + 1).to_string());
            @let label = html! {
                @if is_chosen { (ui::icon(lucide::LuCheck)) }
                @if let Some(key) = &key { (ui::key(key)) }
                (ui::text(option))
                @if !decision.state.is_closed() && decision.default.as_ref() == Some(option) {
                    span.vote-default title=(strings::default_applies(ui::isolated(option))) {
                        (strings::default_option())
                    }
                }
                @if count > 0 {
                    span.vote-count { (strings::vote_count(count)) }
                    progress.vote-share value=(count) max=(asked) aria-hidden="true" {}
                }
            };
            @if are_buttons {
                button.vote-option name="option" value=(option) data-key=[key] { (label) }
            } @else {
                div.vote-option.vote-chosen[is_chosen] { (label) }
            }
        }
    }
}

fn voters(decision: &Decision) -> Markup {
    html! {
        ul.chat-stances {
            @for vote in &decision.votes {
                li {
                    (ui::actor(&vote.by)) " "
                    span.muted { (strings::voted_for(ui::isolated(&vote.option))) }
                    @if !vote.why.is_empty() { span.muted { " · " (ui::text(&vote.why)) } }
                }
            }
            @if !decision.state.is_closed() && !decision.missing.is_empty() {
                li {
                    span.muted { (strings::no_vote()) } " "
                    @for (index, who) in decision.missing.iter().enumerate() {
                        @if index > 0 { ", " }
                        (ui::actor(who))
                    }
                }
            }
        }
    }
}

fn status_line(decision: &Decision) -> String {
    match (decision.state, decision.decided_by.as_deref().unwrap_or_default()) {
        (State::Voting, _) => strings::votes_needed(decision.needed),
        (State::Escalated, _) => match &decision.default {
            Some(default) => strings::default_applies(ui::isolated(default)),
            None => strings::ends_undecided().to_owned(),
        },
        (State::Undecided, _) => strings::ended_undecided().to_owned(),
        (State::Decided, "quorum") => strings::decided_by_votes().to_owned(),
        (State::Decided, "default") => strings::decided_by_default().to_owned(),
        (State::Decided, by) => strings::decided_by(ui::isolated(shown_name(by, by))),
    }
}

fn deadline(decision: &Decision) -> Markup {
    html! {
        @if let Some(until) = &decision.until { (strings::deadline()) " " (ui::time(until)) }
    }
}

fn reopen_dialog(id: &str, fields: &Markup) -> Markup {
    let body = html! {
        form.stack method="post" action=(PATH) {
            (fields) (ui::line_field("text", strings::new_evidence(), "", true))
            div.actions.end { button.primary { (strings::vote_again()) } }
        }
    };
    ui::dialog(id, strings::reopen_vote(), &body)
}

fn settle_dialog(id: &str, fields: &Markup, decision: &Decision) -> Markup {
    let body = html! {
        form.stack method="post" action=(PATH) {
            (fields) p.muted { (strings::settle_hint()) }
            div.vote-options { (options(decision, true, false)) }
        }
    };
    ui::dialog(id, strings::settle(), &body)
}

/// Opens a vote or acts on one, and returns the path of the list.
pub(super) async fn submit(visit: &Visit<'_>, form: &Form) -> Result<String, ApiError> {
    let input = DecideInput {
        action: form.action()?,
        id: form.number("id")?,
        round: form.number("round")?,
        option: form.optional("option"),
        text: form.optional("text"),
        question: form.optional("question"),
        options: form.lines("options"),
        default: form.optional("default"),
        within: form.optional("within"),
        percent: form.number("percent")?,
        room: form.optional("room"),
        before: None,
    };
    visit.call::<Decide>(form.request_id("decide"), &input).await?;
    Ok(PATH.to_owned())
}
