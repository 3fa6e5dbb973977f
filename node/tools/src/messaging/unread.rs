//! Reading unread messages with and without a quorum, for `read` and `read_messages`.
//!
//! A read moves the cursor, so its messages would be lost with its answer. If a read does not end
//! with the log's answer, the next one is proposed under the same request id
//! (`node/core/src/presence/open_reads.rs`).

use nexus_contract::chat::GLOBAL;
use nexus_contract::{ApiError, ErrorCode};
use nexus_node_core::presence::Position;
use nexus_node_core::{Call, Context, ToolOutput, ToolResult, errors};
use serde_json::Value;

use super::mail::parse_message_id;

/// The result of taking messages; `None` if no majority answers.
type Taken = Result<Option<ToolOutput>, ApiError>;

/// One attempt to take unread messages.
#[derive(Debug)]
pub(super) struct Attempt {
    /// The id to propose under.
    request_id: Option<String>,
    /// True if that is the id of an earlier call, which may have had other arguments.
    is_inherited: bool,
}

impl Attempt {
    /// Returns the call with this attempt's id.
    pub(super) fn call<'a>(&'a self, call: &Call<'a>) -> Call<'a> {
        Call { request_id: self.request_id.as_deref(), ..call.clone() }
    }

    /// Returns the limits with which the id may have been proposed before.
    pub(super) fn limits(&self, call: &Call<'_>, count: u32, count_max: u32) -> Vec<u32> {
        if self.is_inherited {
            (1..=count_max).collect()
        } else {
            call.take_limits(count).collect()
        }
    }
}

/// Takes unread messages, or previews the local ones while there is no quorum. A message that may
/// have been returned before is marked `again`.
///
/// `source` names the room as the local state resolves it, or is empty for the inbox.
/// `preview` also returns whether its result is stale.
pub(super) async fn read_unread<T: Future<Output = Taken>>(
    context: &Context,
    call: &Call<'_>,
    source: &str,
    take: impl Fn(Attempt) -> T,
    preview: impl Future<Output = Result<(ToolOutput, bool), ApiError>>,
) -> ToolResult {
    let reader = &call.require_caller()?.id;
    let read = Read { context, call, key: key(reader, source), take };
    let (mut output, is_preview) = if let Some(taken) = read.take().await? {
        (taken, false)
    } else {
        let (previewed, is_stale) = preview.await?;
        // If the quorum is back by now, the reader need not get these messages twice.
        let taken = if is_stale { None } else { read.take().await? };
        if taken.is_none() && read.is_answered(call.request_id)? {
            return Err(cannot_repeat());
        }
        taken.map_or((previewed, true), |taken| (taken, false))
    };

    // Previewed messages stay unread in the log, so mark those that were returned before.
    let fallback = if source.is_empty() { "" } else { GLOBAL };
    let source = output.get("meetingId").and_then(Value::as_str).unwrap_or(fallback);
    let key = key(reader, source);
    let before = context.presence.previewed(&key);
    let mut newest = None;
    for message in messages(&mut output) {
        let Some(position) = position(message) else { continue };
        if before.as_ref().is_some_and(|before| before.covers(&position)) {
            mark_again(message);
        }
        newest = Some(position);
    }
    if is_preview && let Some(newest) = newest {
        context.presence.record_preview(&key, newest);
    }
    Ok(output)
}

/// Returns the key of a reader's open read and previews of a source.
pub(super) fn key(reader: &str, source: &str) -> String {
    format!("{reader} {source}")
}

/// One call that reads unread messages.
struct Read<'a, F> {
    context: &'a Context,
    call: &'a Call<'a>,
    /// The reader and the source.
    key: String,
    take: F,
}

impl<F: Fn(Attempt) -> T, T: Future<Output = Taken>> Read<'_, F> {
    /// Takes the messages of an open read, or else the unread ones.
    async fn take(&self) -> Taken {
        let own = self.call.request_id;
        let Some(open) = self.context.presence.open_read(&self.key, own) else {
            return self.attempt(own).await;
        };

        let is_inherited = own != Some(&open);
        if is_inherited && self.is_answered(own)? {
            // A retry of an older call gets its own answer, and leaves the open read alone.
            let request_id = own.map(str::to_owned);
            return (self.take)(Attempt { request_id, is_inherited: false }).await;
        }

        let mut taken = self.attempt(Some(&open)).await;
        if is_inherited && taken.as_ref().is_err_and(|error| error.code == ErrorCode::Conflict) {
            // The open read took effect only now, with another limit.
            taken = self.attempt(Some(&open)).await;
        }

        if is_unknown(&taken) || (taken.is_err() && !is_inherited) {
            return taken;
        }
        let returned_by = if has_messages(&taken) { own } else { None };
        self.context.presence.change_open_reads(|reads| reads.close(&self.key, returned_by));
        if has_messages(&taken) || !is_inherited {
            return taken;
        }

        // The inherited id has only returned an earlier call's refusal or empty answer, so read
        // again under this call's id. If that is empty too, keep the earlier answer's note.
        let current = self.attempt(own).await;
        let is_empty = matches!(current, Ok(Some(_))) && !has_messages(&current);
        if is_empty && taken.is_ok() { taken } else { current }
    }

    /// Takes messages under a request id. If the outcome is unknown, records that id as the open
    /// read.
    async fn attempt(&self, id: Option<&str>) -> Taken {
        let is_inherited = id != self.call.request_id;
        let may_repeat = is_inherited && self.is_answered(id)?;
        let attempt = Attempt { request_id: id.map(str::to_owned), is_inherited };
        let mut taken = (self.take)(attempt).await;
        if may_repeat {
            taken.iter_mut().flatten().flat_map(messages).for_each(mark_again);
        }
        if let Some(id) = id
            && is_unknown(&taken)
        {
            self.context.presence.change_open_reads(|reads| reads.open(&self.key, id));
        }
        taken
    }

    /// Returns whether the local state has the log's answer to a request id.
    fn is_answered(&self, request_id: Option<&str>) -> Result<bool, ApiError> {
        let call = Call { request_id, ..self.call.clone() };
        let caller = self.call.require_caller()?;
        let found =
            self.context.cluster.read_local(|view| self.context.is_repeated(view, &call, caller));
        found.map_err(errors::read_failed)
    }
}

/// Returns whether the outcome of a read is unknown. That includes an attempt that proposed
/// nothing: it may be the retry of one that did, before this node restarted.
fn is_unknown(taken: &Taken) -> bool {
    taken.as_ref().map_or_else(|error| error.code.is_retryable(), Option::is_none)
}

/// Returns the error for the retry of a read that has moved the cursor. A preview would leave out
/// its messages.
fn cannot_repeat() -> ApiError {
    let text = "this read has taken its messages, but cannot return them until this machine is in \
                sync with the others: read again later, on this machine";
    ApiError::new(ErrorCode::NoQuorum, text).with_retry_after(1)
}

fn has_messages(taken: &Taken) -> bool {
    taken.iter().flatten().find_map(|output| output.get("messages")?.get(0)).is_some()
}

fn messages(output: &mut ToolOutput) -> impl Iterator<Item = &mut ToolOutput> {
    let list = output.get_mut("messages").and_then(Value::as_array_mut);
    list.into_iter().flatten().filter_map(Value::as_object_mut)
}

fn mark_again(message: &mut ToolOutput) {
    message.insert("again".to_owned(), true.into());
}

/// Returns the position of a direct message or a chat message in a tool's output.
fn position(message: &ToolOutput) -> Option<Position> {
    let (id, at) = match message.get("messageId") {
        Some(id) => (parse_message_id(id.as_str()?)?, message.get("createdAt")?),
        None => (message.get("id")?.as_u64()?, message.get("timestamp")?),
    };
    Some(Position { id, at: at.as_str()?.to_owned() })
}
