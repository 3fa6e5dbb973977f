//! The numbers of a meeting's drafts, and the card of a draft, with the stances on it and the
//! person's own choice.

use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_contract::chat::{ReadMessages, ReadMessagesInput};
use nexus_contract::meetings::{Approvals, EndReason, Meeting, MeetingStatus};
use nexus_node_format::drafts::{REFERENCES, number, of_meeting, rename};

use super::room_path;
use crate::markdown;
use crate::strings::chat as strings;
use crate::ui::{self, Tone, lucide};
use crate::visit::Visit;

/// The messages that are a meeting's drafts, oldest first.
#[derive(Debug, Default)]
pub(super) struct DraftNumbers(Vec<u64>);

impl DraftNumbers {
    /// Reads the drafts of a meeting. After a read error, which the page's own reads report, no
    /// draft has a number.
    pub(super) fn load(visit: &Visit<'_>, meeting: &str) -> Self {
        let read = visit.node().cluster.read_local(|view| of_meeting(view, meeting));
        Self(read.unwrap_or_default())
    }

    /// Returns the name of the draft in a message, such as "Draft 2".
    pub(super) fn name(&self, message: u64) -> Option<String> {
        number(&self.0, message).map(strings::meetings::numbered_draft)
    }

    /// Replaces references such as "draft #7" in a text of nexus, which may be translated already.
    pub(super) fn rename(&self, text: &str) -> String {
        rename(&self.0, text, &REFERENCES)
    }
}

/// Renders a meeting's draft with its buttons, which return to the current page.
pub(crate) async fn draft_form(visit: &Visit<'_>, meeting: &Meeting) -> Result<Markup, ApiError> {
    let text = text(visit, meeting).await?;
    Ok(card(visit, meeting, text.as_deref(), &DraftNumbers::load(visit, &meeting.id)))
}

/// Loads the text of a meeting's draft.
pub(super) async fn text(visit: &Visit<'_>, meeting: &Meeting) -> Result<Option<String>, ApiError> {
    let Some(draft) = &meeting.proposal else { return Ok(None) };
    let input = ReadMessagesInput {
        count: 1,
        meeting_id: Some(meeting.id.clone()),
        after_id: Some(draft.message_id.saturating_sub(1)),
        ..ReadMessagesInput::default()
    };
    let found = visit.query::<ReadMessages>(&input).await?;
    let message = found.messages.into_iter().find(|message| message.id == draft.message_id);
    Ok(message.map(|message| message.text))
}

/// Renders a meeting's draft, whose text is `text`.
pub(super) fn card(
    visit: &Visit<'_>,
    meeting: &Meeting,
    text: Option<&str>,
    numbers: &DraftNumbers,
) -> Markup {
    let Some(draft) = &meeting.proposal else { return html! {} };
    let is_open = meeting.status == MeetingStatus::Active;
    let has_person = |ids: &[String]| is_open && ids.iter().any(|id| id == visit.person);
    let approvals = &draft.approvals;
    let is_in_seat = is_open && meeting.seat.as_deref() == Some(visit.person);
    // The person who asked need not endorse, but can object.
    let may_object = is_open && meeting.members.iter().any(|member| member.id == visit.person);
    let is_asked = is_in_seat || has_person(&approvals.required);
    let objects = approvals.objections.iter().any(|objection| objection.id == visit.person);
    let (tone, state) = if is_in_seat || has_person(&approvals.waiting) {
        (Tone::Attention, strings::waits_for_you())
    } else if is_open {
        (Tone::Active, strings::awaiting_approval())
    } else if meeting.end_reason == Some(EndReason::Consensus) {
        (Tone::Success, strings::adopted())
    } else {
        (Tone::Neutral, strings::not_adopted())
    };
    let name = numbers.name(draft.message_id).unwrap_or_else(|| strings::draft().to_owned());
    let id = format!("draft-{}-{}", meeting.id, draft.message_id);
    let to = room_path(&meeting.id);
    let dialog = format!("{id}-object");
    let fields = html! {
        (ui::hidden("message", &draft.message_id.to_string()))
        (ui::hidden("back", &visit.address.url()))
    };
    let objection = html! {
        form.stack method="post" action=(to) {
            (fields) (ui::text_field("note", strings::reason(), "", true))
            div.actions.end { button.primary name="do" value="object" { (strings::object()) } }
        }
    };
    html! {
        section.card.chat-card.chat-draft id=(id) {
            div.chat-card-head {
                (ui::icon(lucide::LuFilePen)) (name) (ui::badge(tone, state))
            }
            @if let Some(text) = text { (markdown::render(text)) }
            (stances(meeting, approvals))
            @if may_object {
                form.actions method="post" action=(to) {
                    (fields)
                    @if (is_asked || objects) && !has_person(&approvals.endorsed) {
                        button.primary name="do" value="endorse" data-key="a" {
                            (strings::endorse()) (ui::key("a"))
                        }
                    }
                    button type="button" popovertarget=(dialog) { (strings::object()) }
                }
                (ui::dialog(&dialog, strings::object_title(), &objection))
            }
        }
    }
}

fn stances(meeting: &Meeting, approvals: &Approvals) -> Markup {
    let stance = |id: &str, tone: Tone, label: &str, note: &str| {
        let member = meeting.members.iter().find(|member| member.id == id);
        let name = member.and_then(|member| member.name.as_deref()).unwrap_or_default();
        html! {
            li {
                (ui::avatar(id, name)) (ui::name(id, name)) (ui::badge(tone, label))
                @if !note.is_empty() { (markdown::render(note)) }
            }
        }
    };
    // An optional member is listed only if it has given a reason.
    let optional = approvals.reservations.iter().map(|remark| &remark.id);
    let optional = optional.filter(|id| !approvals.endorsed.contains(id));
    let reason = |id: &str| {
        let remark = approvals.reservations.iter().find(|remark| remark.id == id);
        remark.map_or("", |remark| remark.note.as_str())
    };
    html! {
        ul.chat-stances.chat-responses {
            @for id in approvals.endorsed.iter().chain(optional) {
                (stance(id, Tone::Success, strings::endorses(), reason(id)))
            }
            @for it in &approvals.objections {
                (stance(&it.id, Tone::Danger, strings::objects(), &it.note))
            }
            @for id in &approvals.waiting {
                (stance(id, Tone::Neutral, strings::no_response(), ""))
            }
            @if let Some(seat) = &approvals.seat {
                @let label =
                    if seat.stance.is_some() { strings::endorses() } else { strings::seat() };
                (stance(&seat.id, Tone::Active, label, seat.note.as_deref().unwrap_or_default()))
            }
        }
        // Otherwise the list says it.
        @if approvals.waiting.is_empty() && approvals.objections.is_empty()
            && approvals.seat.is_none() {
            @if let Some(why) = &approvals.undecided {
                p.muted.small { (ui::text(&crate::reasons::plain(why))) }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_references_to_drafts_are_renamed() {
        let numbers = DraftNumbers(vec![7, 12]);
        for (stored, shown) in [
            ("ben objects to #7: see #12", "ben objects to Draft 1: see #12"),
            ("ada now revises draft #12.", "ada now revises Draft 2."),
            ("Draft #7 has lost its consensus.", "Draft 1 has lost its consensus."),
            ("ben 反对 #12：太贵", "ben 反对草案 2：太贵"),
            ("现在由 ada 修改草案 #7。", "现在由 ada 修改草案 1。"),
        ] {
            assert_eq!(numbers.rename(stored), shown);
        }
        for other in ["draft #70", "draft #", "ben cannot answer #7: no", "##", ""] {
            assert_eq!(numbers.rename(other), other);
        }
    }
}
