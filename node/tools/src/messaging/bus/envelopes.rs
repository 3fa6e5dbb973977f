//! Converts an agent's pending messages to envelopes. Envelopes from other bus agents are returned
//! as sent; all others come from the gateway, with stable ids.

use nexus_domain::command::Room;
use nexus_domain::command::bus::ReadPositions;
use nexus_domain::mail::{self, Subject};
use nexus_domain::meetings::{self, Phase};
use nexus_domain::reply::IdRange;
use nexus_domain::tasks::{self, PromiseStatus, Stage};
use nexus_domain::{Epoch, Fault, TaskId, bus, chat, decisions, limits, people, rooms};
use nexus_node_format::{time, to_u64};
use nexus_raft::View;
use serde_json::{Value, json};

use super::names::{self, DEFAULT_CHANNEL, GATEWAY, MESSAGE_ID_PREFIX};
use super::with_field;

/// The maximum number of messages from one room in a poll or a hold.
const LINES_MAX: u32 = 50;
/// The number of envelopes after which remaining rooms are left to the next poll.
const ENVELOPES_ENOUGH: usize = 100;
/// The maximum length of a line in a context or a hold.
const LINE_CHARS_MAX: usize = 500;
/// The maximum length of a context, about 0xAgent's 3,000 tokens.
const CONTEXT_CHARS_MAX: usize = 6_000;

/// Returns an agent's pending envelopes, oldest first, and the marks that acknowledge them.
pub(super) fn waiting(view: &View<'_>, id: &str) -> Result<(Vec<Value>, ReadPositions), Fault> {
    let mut open = Vec::new();
    for room in bus::rooms_of(view, id)? {
        open.extend(meetings::meeting(view, &room)?.filter(|it| it.phase == Phase::Active));
    }
    let home = open
        .iter()
        .map(names::channel)
        .find(|name| *name != DEFAULT_CHANNEL)
        .unwrap_or(DEFAULT_CHANNEL);
    let reader = Reader { view, id, home };

    let mut found = Vec::new();
    let mut marks = ReadPositions::default();
    let offer = mail::next(view, id, limits::MAIL_READ_MAX, None)?;
    let range = IdRange { after: offer.again.after, upto: offer.fresh.upto };
    for message in mail::load(view, id, range, usize::MAX)? {
        marks.mail = message.number;
        found.extend(
            reader.direct_message(&message)?.map(|envelope| (message.envelope.at, envelope)),
        );
    }

    let has_task_in_progress = tasks::has_task_in_progress(view, id)?;
    for meeting in &open {
        if has_task_in_progress || found.len() >= ENVELOPES_ENOUGH {
            break;
        }
        let room = meeting.room();
        let range = chat::next(view, &room, id, LINES_MAX, None)?;
        if range.upto > range.after {
            marks.rooms.push((meeting.id.clone(), range.upto));
        }
        for line in chat::load(view, &room, range, id, usize::MAX)? {
            // These also arrive as direct messages, so the agent would answer twice.
            if line.from != chat::CLUSTER && !bus::is_mentioned(view, &line.text, id)? {
                found.push((line.at, reader.line(&room, &line)?));
            }
        }
    }

    found.sort_by_key(|(at, _)| *at);
    Ok((found.into_iter().map(|(_, envelope)| envelope).collect(), marks))
}

/// Returns the newest messages of a range, for the response to a held message.
pub(super) fn unseen(
    view: &View<'_>,
    room: &Room,
    range: IdRange,
    id: &str,
) -> Result<Value, Fault> {
    let after = range.after.max(range.upto.saturating_sub(LINES_MAX.into()));
    let lines = chat::load(view, room, IdRange { after, ..range }, id, usize::MAX)?;
    let shown = |line: &chat::Message| {
        let text = nexus_text::truncate(&line.text, LINE_CHARS_MAX - 1);
        json!({"seq": line.id, "from": author(line), "text": text})
    };
    Ok(lines.iter().map(shown).collect())
}

/// Turns an envelope into a request or a response.
pub(super) fn correlated(envelope: Value, kind: &str, request: &str) -> Value {
    with_field(with_field(envelope, "type", kind.into()), "correlationId", request.into())
}

/// Returns an event of the gateway for a conversation.
pub(super) fn event(id: &str, to: &str, channel: &str, at: u64, payload: &Value) -> Value {
    json!({
        "id": id,
        "type": "event",
        "from": GATEWAY,
        "to": names::agent(to),
        "payload": payload,
        "timestamp": at,
        "channel": channel,
    })
}

/// An agent that polls.
struct Reader<'a> {
    view: &'a View<'a>,
    id: &'a str,
    /// The channel for envelopes that belong to no room.
    home: &'a str,
}

impl Reader<'_> {
    /// Returns the envelope of a message in a room.
    fn line(&self, room: &Room, line: &chat::Message) -> Result<Value, Fault> {
        let sent = bus::envelope(self.view, room, line)?.as_deref().and_then(parsed);
        let envelope = if let Some(sent) = sent {
            sent
        } else {
            let channel = self.channel(rooms::id_of(room))?;
            let payload = chat_payload(&channel, &line.from, &author(line), &line.text);
            let payload = with_field(payload, "context", self.context(room, line.id)?.into());
            let id = format!("{GATEWAY}-line-{}-{}", rooms::id_of(room), line.id);
            event(&id, self.id, &channel, line.at, &payload)
        };
        Ok(with_field(envelope, "seq", line.id.into()))
    }

    /// Returns the envelope of a direct message, unless its request is obsolete.
    fn direct_message(&self, message: &mail::Message) -> Result<Option<Value>, Fault> {
        let mail::Message { envelope: head, text, .. } = message;
        let id = format!("{MESSAGE_ID_PREFIX}{}", head.id);
        let wrap = |payload: Value| {
            let channel = payload.get("room").and_then(Value::as_str).unwrap_or(self.home);
            event(&id, self.id, channel, head.at, &payload)
        };
        let ask = |payload| correlated(wrap(payload), "request", &id);
        Ok(match &head.subject {
            Some(Subject::Envelope) => parsed(text),
            Some(Subject::Work(task, epoch)) => self.work(*task, *epoch)?.map(ask),
            Some(Subject::Vote(decision, round)) => self.vote(*decision, *round)?.map(ask),
            Some(Subject::Promise(task)) => self.promise(*task)?.map(ask),
            Some(Subject::Reminder(_)) => {
                Some(ask(chat_payload(self.home, &head.from, "reminder", text)))
            }
            Some(Subject::Mention(room, number)) => {
                let found = chat::after(self.view, room, number.saturating_sub(1), 1)?.pop();
                let Some(line) = found.filter(|it| it.id == *number) else { return Ok(None) };
                let mention = self.line(room, &line)?;
                if super::text(&mention, "from") != GATEWAY {
                    Some(mention)
                } else if head.wake {
                    mention.get("payload").cloned().map(ask)
                } else {
                    Some(wrap(json!({"kind": "notice", "text": text})))
                }
            }
            Some(
                Subject::Review(_)
                | Subject::Task(_)
                | Subject::Decided(_)
                | Subject::Meeting(_)
                | Subject::Unanswered(_),
            ) => Some(wrap(json!({"kind": "notice", "text": text}))),
            None => {
                if let Some(relayed) = names::agent(&head.from).and_then(|_| parsed(text)) {
                    return Ok(Some(relayed));
                }
                let payload = chat_payload(self.home, &head.from, &head.from_name, text);
                Some(match self.original_request(head)? {
                    Some(request) => {
                        let response = correlated(wrap(payload), "response", &request);
                        with_field(response, "from", head.from_name.as_str().into())
                    }
                    // The agent would answer an event in the room.
                    None => ask(payload),
                })
            }
        })
    }

    /// Returns the id of the agent's request, if this direct message is the first reply to it.
    fn original_request(&self, reply: &mail::Envelope) -> Result<Option<String>, Fault> {
        let Some(asked) = reply.reply_to else { return Ok(None) };
        let question = mail::message(self.view, &reply.from, asked)?.map(|it| it.envelope);
        if !question.is_some_and(|it| it.expects_reply && it.answered_by == Some(reply.id)) {
            return Ok(None);
        }
        Ok(bus::agent(self.view, self.id)?.and_then(|it| it.envelope_of(asked).map(str::to_owned)))
    }

    fn work(&self, id: TaskId, epoch: Epoch) -> Result<Option<Value>, Fault> {
        let Some(task) = tasks::task(self.view, id)? else { return Ok(None) };
        let current = task.workflow.filter(|it| it.epoch == epoch && it.stage == Stage::InProgress);
        let Some(work) = current else { return Ok(None) };
        // The request has no field for the text.
        let title: Vec<_> = task.title.into_iter().chain(tasks::text(self.view, id)?).collect();
        let room = task.source_meeting.map(|room| self.channel(&room)).transpose()?;
        let payload = json!({
            "kind": "task",
            "action": "assign",
            "taskId": format!("task-{:08x}", id.0),
            "room": room.as_deref().unwrap_or(self.home),
            "title": title.join("\n\n"),
            "acceptance": work.criteria,
        });

        for step in tasks::steps(self.view, id) {
            let step = step?;
            if step.kind.is_rejection() {
                let payload = with_field(payload, "action", "rework".into());
                let comments = tasks::comments_for_owner(self.view, id)?;
                let note: Vec<_> = [step.text].into_iter().chain(comments).collect();
                return Ok(Some(with_field(payload, "note", note.join("\n\n").into())));
            }
        }
        Ok(Some(payload))
    }

    fn vote(&self, id: u64, round: u32) -> Result<Option<Value>, Fault> {
        let open = decisions::decision(self.view, id)?.filter(|it| {
            it.round == round && !matches!(it.phase, decisions::Phase::Decided { .. })
        });
        Ok(open.map(|decision| {
            json!({
                "kind": "decision",
                "action": "vote",
                "decisionId": format!("dec-{id:08x}"),
                "question": decision.motion.question,
                "options": decision.motion.options,
                "criterion": decision.motion.criterion,
            })
        }))
    }

    fn promise(&self, id: TaskId) -> Result<Option<Value>, Fault> {
        Ok(tasks::task(self.view, id)?.and_then(|task| {
            let work = task.workflow?;
            let asked =
                work.promise.filter(|it| it.status == PromiseStatus::Asked && it.by == self.id)?;
            Some(json!({
                "kind": "promise",
                "action": "confirm",
                "promiseId": format!("promise-{:08x}", id.0),
                "taskTitle": task.title,
                "acceptance": work.criteria,
                "dueAt": time::text(asked.at),
            }))
        }))
    }

    fn channel(&self, room: &str) -> Result<String, Fault> {
        Ok(meetings::meeting(self.view, room)?.as_ref().map_or(room, names::channel).to_owned())
    }

    /// Returns the newest messages up to `upto` that fit, preceded by the number of omitted ones.
    fn context(&self, room: &Room, upto: u64) -> Result<Vec<String>, Fault> {
        let range = IdRange { after: upto.saturating_sub(LINES_MAX.into()), upto };
        let mut lines = Vec::new();
        let mut chars = 0;
        for line in chat::load(self.view, room, range, "", usize::MAX)?.iter().rev() {
            let line = format!(
                "{}: {}",
                author(line),
                nexus_text::truncate(&line.text, LINE_CHARS_MAX - 1)
            );
            chars += line.chars().count();
            if chars > CONTEXT_CHARS_MAX {
                break;
            }
            lines.push(line);
        }
        let omitted = upto.saturating_sub(to_u64(lines.len()));
        lines.extend((omitted > 0).then(|| format!("({omitted} earlier messages omitted)")));
        lines.reverse();
        Ok(lines)
    }
}

/// Returns the chat payload for a message from conversation `id`.
fn chat_payload(room: &str, id: &str, from: &str, text: &str) -> Value {
    let human = people::is_person(id);
    json!({"kind": "chat", "room": room, "from": from, "human": human, "text": text, "context": []})
}

fn author(line: &chat::Message) -> String {
    let name = names::agent(&line.from).or_else(|| line.sender_name.clone());
    name.unwrap_or_else(|| line.from.clone())
}

fn parsed(envelope: &str) -> Option<Value> {
    serde_json::from_str(envelope).ok().filter(Value::is_object)
}
