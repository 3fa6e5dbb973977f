//! Broadcasts, relays, and requests to the gateway.
//!
//! A response to the gateway refers to a direct message in the agent's inbox. The task and epoch,
//! or the decision and round, come from that message, so a late response changes nothing.

use nexus_contract::text::remove_terminal_codes;
use nexus_contract::{ApiError, CallerId as _, ErrorCode};
use nexus_domain::command::board::{Evidence, Move, TimeSpec};
use nexus_domain::command::bus::BusAction;
use nexus_domain::command::{BusCommand, DecisionCommand, ReminderCommand, Room};
use nexus_domain::limits::{self, team};
use nexus_domain::mail::{self, Subject};
use nexus_domain::rooms::gates::Gate;
use nexus_domain::{Command, Epoch, MailCommand, Reply, TaskId, tasks};
use nexus_rt::boxed;
use nexus_text::shorten;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::errors::{forbidden, is_final, not_found};
use super::names::{self, BROADCAST, GATEWAY, MESSAGE_ID_PREFIX};
use super::{Answer, Dispatch, Held, Registry, channel_in, envelopes, text, with_field};

/// Shown in place of an answer without text.
const EMPTY_ANSWER: &str = "(empty answer)";
/// The source in the note of a vote's reason that was too long.
const ASK_VOTER: &str = "Ask the voter for the rest.";

/// An envelope from a member of its channel.
struct Sent<'a> {
    envelope: &'a Value,
    /// The envelope's payload without terminal codes.
    payload: Value,
    /// The sender's conversation.
    from: String,
    /// The conversations in the channel.
    members: Vec<String>,
}

impl Registry {
    /// `POST /broadcast`.
    ///
    /// # Errors
    /// If the envelope is invalid, its sender is not in the channel, or no majority answers.
    #[boxed]
    pub async fn broadcast(&self, envelope: &Value) -> Result<Dispatch, ApiError> {
        let sent = self.admit(envelope).await?;
        if is_true(&sent.payload, "online") && sent.payload.get("text").is_none() {
            // Otherwise an agent's start-up greeting would use up its turn in the round.
            return Ok(Dispatch::Queued(json!({"queued": 0})));
        }

        let action = BusAction::Say {
            room: sent.room(),
            text: sent.display_text()?,
            envelope: Some(sent.stored_envelope()?),
        };
        // Wait for the last poll's acknowledgement, or the message would be held for unread ones.
        drop(self.lock_cursors(&sent.from).await?);
        let reply = self.submit(&sent, action).await?;
        Ok(match self.held(&sent, reply).await? {
            Some(held) => Dispatch::Held(held),
            None => Dispatch::Queued(json!({"queued": sent.members.len().saturating_sub(1)})),
        })
    }

    /// `POST /relay`.
    ///
    /// # Errors
    /// If the envelope is invalid, either party is not in the channel, or no majority answers.
    #[boxed]
    pub async fn relay(&self, envelope: &Value) -> Result<Dispatch, ApiError> {
        let to = text(envelope, "to");
        if to.is_empty() || to == BROADCAST {
            return Err(ApiError::invalid("Invalid target"));
        }
        let sent = self.admit(envelope).await?;
        let held = match (to, text(envelope, "type"), text(&sent.payload, "kind")) {
            (GATEWAY, "response", _) => self.respond(&sent).await?,
            (GATEWAY, "request", "reminder") => self.remind(&sent).await.map(|()| None)?,
            (GATEWAY, "event", "chat") => self.post(&sent, sent.room()).await?,
            // The gateway of 0xAgent ignores these, too.
            (GATEWAY, ..) => None,
            _ => self.send_direct(&sent, to).await.map(|()| None)?,
        };
        Ok(held.map_or_else(|| Dispatch::Queued(json!({"queued": true})), Dispatch::Held))
    }

    async fn admit<'a>(&self, envelope: &'a Value) -> Result<Sent<'a>, ApiError> {
        let members = self.members_of(channel_in(envelope)).await?;
        let from = names::conversation(text(envelope, "from")).unwrap_or_default();
        if !members.contains(&from) || !self.ensure_home(&from).await? {
            return Err(forbidden("Sender not in channel"));
        }

        let mut payload = envelope.get("payload").cloned().unwrap_or_default();
        remove_control_characters(&mut payload);
        if is_true(&payload, "human") {
            return Err(forbidden("An agent is not human: people speak through nexus"));
        }
        Ok(Sent { envelope, payload, from, members })
    }

    async fn send_direct(&self, sent: &Sent<'_>, to: &str) -> Result<(), ApiError> {
        let agent = names::conversation(to).ok().filter(|id| sent.members.contains(id));
        let named = || sent.members.iter().find(|id| *id == to || self.name_of(id) == to).cloned();
        let to = agent.or_else(named).ok_or_else(|| forbidden("Target not in channel"))?;
        let expects_reply = text(sent.envelope, "type") == "request";
        let text =
            if to.caller_kind().is_bus() { sent.stored_envelope()? } else { sent.display_text()? };
        let send = MailCommand::Send {
            to,
            text,
            expects_reply,
            wake: true,
            notify_when_idle: false,
            is_question: None,
        };
        self.submit(sent, BusAction::Mail(send)).await.map(drop)
    }

    async fn respond(&self, sent: &Sent<'_>) -> Result<Option<Held>, ApiError> {
        let named = text(sent.envelope, "correlationId").strip_prefix(MESSAGE_ID_PREFIX);
        let message = named.and_then(|id| id.parse().ok()).unwrap_or_default();
        let request = self.read(|view| mail::message(view, &sent.from, message)).await?;
        let unknown = || not_found("Request not found");
        let request = request.ok_or_else(unknown)?.envelope;

        let payload = &sent.payload;
        let mut action = match request.subject {
            Some(Subject::Mention(room, _)) => return self.post(sent, room).await,
            Some(Subject::Reminder(_)) => return self.post(sent, sent.room()).await,
            Some(Subject::Work(task, epoch)) => task_action(task, epoch, payload)?,
            Some(Subject::Promise(task)) => {
                let yes = Move::Promise { by: None, at: None };
                let what = if is_true(payload, "confirm") { yes } else { Move::Decline };
                let text = text(payload, "note").to_owned();
                BusAction::Move { task, epoch: None, text, what }
            }
            // The agent abstains.
            Some(Subject::Vote(..)) if text(payload, "option").is_empty() => return Ok(None),
            Some(Subject::Vote(decision, round)) => {
                let option = text(payload, "option").to_owned();
                let why = shorten(text(payload, "rationale"), team::LINE_CHARS_MAX, ASK_VOTER)
                    .replace('\n', " ");
                BusAction::Decide(DecisionCommand::Vote { decision, round, option, why })
            }
            Some(
                Subject::Review(_)
                | Subject::Task(_)
                | Subject::Decided(_)
                | Subject::Envelope
                | Subject::Meeting(_)
                | Subject::Unanswered(_),
            ) => {
                return Err(unknown());
            }
            None => {
                // Bus agents reply to everything, even to thanks, so a plain reply wakes no one.
                let wake = request.expects_reply || request.reply_to.is_none();
                BusAction::Mail(MailCommand::Reply {
                    message,
                    text: sent.display_text()?,
                    expects_reply: false,
                    wake,
                    is_question: None,
                })
            }
        };
        self.keep_long_texts(&mut action).await?;
        self.submit(sent, action).await.map(|_reply| None)
    }

    /// Stores the middles of the long texts in a response to a task, and shortens the response.
    async fn keep_long_texts(&self, action: &mut BusAction) -> Result<(), ApiError> {
        let BusAction::Move { task, epoch, text, what } = action else { return Ok(()) };
        let task = *task;
        let mut parts = tasks::split_text(task, text, team::NOTE_CHARS_MAX);
        if let Move::Submit(Evidence { output, .. }) = what {
            parts.extend(tasks::split_text(task, output, team::OUTPUT_CHARS_MAX));
        }
        if parts.is_empty() {
            return Ok(());
        }

        // The log refuses a late response, and no step would name its parts.
        let stored = self.read(|view| tasks::task(view, task)).await?;
        if stored.and_then(|it| it.workflow).is_none_or(|work| work.is_past(*epoch)) {
            return Ok(());
        }
        let kept = nexus_node_repos::keep_texts(&self.context.cluster, parts).await;
        kept.map_err(nexus_node_repos::RepoError::from)?;
        Ok(())
    }

    /// Posts a response. Agents never resend one, so it is retried if it is held for unread
    /// messages.
    async fn post(&self, sent: &Sent<'_>, room: Room) -> Result<Option<Held>, ApiError> {
        let action = BusAction::Say { room, text: sent.display_text()?, envelope: None };
        drop(self.lock_cursors(&sent.from).await?);
        let mut reply = self.submit(sent, action.clone()).await?;
        // Each hold means that another agent has posted, which is bounded within a round.
        for _ in 0..team::ROUND_MAX {
            if !matches!(reply, Reply::Held { gate: Gate::Unread, .. }) {
                break;
            }
            reply = self.submit(sent, action.clone()).await?;
        }
        self.held(sent, reply).await
    }

    async fn remind(&self, sent: &Sent<'_>) -> Result<(), ApiError> {
        let now = self.context.clock.wall_millis();
        let payload = match self.set_reminder(sent, now).await {
            Ok(reminder) => json!({"ok": true, "reminder": reminder}),
            Err(error) if is_final(&error) => json!({"error": error.to_string(), "ok": false}),
            Err(error) => return Err(error),
        };

        let id = format!("{GATEWAY}-answer-{}", text(sent.envelope, "id"));
        let answer = envelopes::event(&id, &sent.from, channel_in(sent.envelope), now, &payload);
        let answer =
            envelopes::correlated(answer, "response", text(sent.envelope, "correlationId"));
        let send = BusCommand::Send {
            id,
            hash: sent.hash(),
            action: BusAction::Answer(answer.to_string()),
        };
        self.write(&sent.from, Command::Bus(send)).await.map(drop)
    }

    async fn set_reminder(&self, sent: &Sent<'_>, now: u64) -> Answer {
        let agent = text(&sent.payload, "agent");
        let prompt = text(&sent.payload, "prompt");
        let millis = sent.payload.get("at").and_then(Value::as_u64);
        let millis =
            millis.ok_or_else(|| ApiError::invalid("at: must be milliseconds since 1970"))?;
        let to = Some(names::conversation(agent)?);
        let at = TimeSpec { millis, is_from_now: false };
        let set = ReminderCommand::Set { to, text: prompt.to_owned(), at };
        let Reply::Numbered { id } = self.submit(sent, BusAction::Remind(set)).await? else {
            return Err(ApiError::new(ErrorCode::Conflict, "id: was used for another envelope"));
        };
        Ok(json!({
            "id": format!("rem-{id:08x}"),
            "room": text(&sent.payload, "room"),
            "agentId": agent,
            "prompt": prompt,
            "scheduledFor": millis,
            "status": "pending",
            "createdAt": now,
        }))
    }

    async fn submit(&self, sent: &Sent<'_>, action: BusAction) -> Result<Reply, ApiError> {
        let id = text(sent.envelope, "id").to_owned();
        self.write(&sent.from, Command::Bus(BusCommand::Send { id, hash: sent.hash(), action }))
            .await
    }

    /// Returns the response for a message that the log held, or `None` if the log accepted it.
    async fn held(&self, sent: &Sent<'_>, reply: Reply) -> Result<Option<Held>, ApiError> {
        let Reply::Held { gate, room, unread } = reply else { return Ok(None) };
        let mut body = json!({"held": true, "reason": names::reason(gate)});
        if gate == Gate::Unread {
            let unseen =
                self.read(|view| envelopes::unseen(view, &room, unread, &sent.from)).await?;
            // The returned messages count as seen, so the token is never checked.
            let token = format!("shown-{}", unread.upto);
            body = with_field(with_field(body, "unseen", unseen), "token", token.into());
        }
        Ok(Some(Held { gate, body }))
    }
}

impl Sent<'_> {
    fn room(&self) -> Room {
        Room::Meeting(names::room(channel_in(self.envelope)))
    }

    /// Returns the text that conversations and people see. A long one is refused.
    fn display_text(&self) -> Result<String, ApiError> {
        let original = self.payload.as_str().or_else(|| self.payload.get("text")?.as_str());
        let error = text(&self.payload, "error");
        let shown = match original {
            Some(original) if !original.trim().is_empty() => original.to_owned(),
            _ if !error.is_empty() => format!("Error: {error}"),
            None if !self.payload.is_null() => self.payload.to_string(),
            Some(_) | None => EMPTY_ANSWER.to_owned(),
        };
        within_limit(shown)
    }

    /// Returns the envelope to store for other bus agents. A long one is refused.
    fn stored_envelope(&self) -> Result<String, ApiError> {
        let kept = with_field(self.envelope.clone(), "channel", channel_in(self.envelope).into());
        within_limit(kept.to_string())
    }

    /// Returns a hash of the fields that stay the same in a retry.
    fn hash(&self) -> u64 {
        let same =
            ["type", "to", "channel", "correlationId", "payload"].map(|it| self.envelope.get(it));
        let hash = Sha256::digest(json!(same).to_string());
        u64::from_be_bytes(hash.first_chunk().copied().unwrap_or_default())
    }
}

/// Converts the response to a task into a board action.
fn task_action(task: TaskId, epoch: Epoch, payload: &Value) -> Result<BusAction, ApiError> {
    let what = match text(payload, "action") {
        "submit" => {
            let output = text(payload, "evidence").to_owned();
            Move::Submit(Evidence { output, ..Evidence::default() })
        }
        "failed" => Move::Release,
        _ => return Err(ApiError::invalid("Invalid action: give submit or failed")),
    };
    let text = text(payload, "error").to_owned();
    Ok(BusAction::Move { task, epoch: Some(epoch), text, what })
}

/// Returns a text that fits a message, or the refusal that names the limit.
fn within_limit(text: String) -> Result<String, ApiError> {
    if text.chars().count() > limits::TEXT_CHARS_MAX {
        let refusal = "Message too large: send at most 32,000 characters";
        return Err(ApiError::new(ErrorCode::TooLarge, refusal));
    }
    Ok(text)
}

/// Removes terminal codes, and control characters other than white space, from all strings.
fn remove_control_characters(value: &mut Value) {
    match value {
        Value::String(text) => {
            remove_terminal_codes(text);
            text.retain(|character| !character.is_control() || character.is_ascii_whitespace());
        }
        Value::Array(items) => items.iter_mut().for_each(remove_control_characters),
        Value::Object(fields) => fields.values_mut().for_each(remove_control_characters),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

fn is_true(object: &Value, field: &str) -> bool {
    object.get(field) == Some(&Value::Bool(true))
}
