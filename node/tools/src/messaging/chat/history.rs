//! History: all messages, including the reader's own. Reading it moves no cursor and needs no
//! identified reader.

use nexus_contract::chat::{Message, ReadMessagesInput, ReadMode};
use nexus_domain::{Fault, chat};
use nexus_node_core::{Call, Context, ToolResult};
use nexus_node_format::to_u64;
use nexus_raft::View;

use super::{ReadSource, to_messages};

/// Returns the newest messages, or those after a given one.
pub(super) async fn read(
    context: &Context,
    call: &Call<'_>,
    input: &ReadMessagesInput,
) -> ToolResult {
    let query = |view: &View<'_>| {
        let source = ReadSource::find_in(view, call, input)?;
        let history = find(view, &source, input)?;
        Ok((source, history))
    };
    let fresh = context.read(query).await?;
    let marks = context.marks(call, &fresh);
    let (source, history) = fresh.value;
    let (messages, note) = history.ok_or_else(|| source.not_found(&marks))?;
    marks.stamp(&source.output(ReadMode::History, None, messages, note))
}

/// The messages, and a note if some were left out.
type History = (Vec<Message>, Option<String>);

/// Finds the messages in a state. Returns `None` if there is no such meeting.
fn find(
    view: &View<'_>,
    source: &ReadSource,
    input: &ReadMessagesInput,
) -> Result<Option<History>, Fault> {
    if !source.exists_in(view)? {
        return Ok(None);
    }
    let limit = usize::try_from(input.count).unwrap_or(usize::MAX);
    let found = match input.after_id {
        Some(id) => chat::after(view, &source.room, id, limit)?,
        None => chat::latest(view, &source.room, limit)?,
    };
    let note =
        if found.len() < limit { truncation_note(view, source, input, &found)? } else { None };
    Ok(Some((to_messages(view, found, false)?, note)))
}

/// Returns a note on how to continue, if fewer messages than requested fit into the result.
fn truncation_note(
    view: &View<'_>,
    source: &ReadSource,
    input: &ReadMessagesInput,
    found: &[chat::Message],
) -> Result<Option<String>, Fault> {
    let (Some(first), Some(last)) = (found.first(), found.last()) else { return Ok(None) };
    let (is_truncated, advice) = if input.after_id.is_some() {
        let is_truncated = last.id < chat::last_id(view, &source.room)?;
        (is_truncated, format!("continue with afterId {}", last.id))
    } else {
        let is_truncated = to_u64(found.len()) < chat::count(view, &source.room)?;
        (is_truncated, format!("read those before {} with afterId", first.id))
    };
    Ok(is_truncated.then(|| format!("One answer cannot hold more text: {advice}.")))
}
