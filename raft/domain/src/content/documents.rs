//! Cluster-wide documents, and the shared strategy.
//!
//! Their texts are bodies, and the row of a document refers to its body. Lists use an index by the
//! log position of the last write, so a list reads only the rows that it returns.

pub mod history;
pub(crate) mod tables;

use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use crate::cluster::events;
use crate::content::bodies::{self, Body};
use crate::content::documents::history::Revision;
use crate::content::projects::check_id;
use crate::content::revisions::{self, Written};
use crate::conversation::conversations;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Direction, Fault, Read};
use crate::protocol::command::DocumentCommand;
use crate::protocol::command::projects::Content;
use crate::protocol::event::Event;
use crate::protocol::rejection::{EntityKind, Rejection};
use crate::protocol::reply::Reply;
use crate::protocol::{limits, texts};

/// A document.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Document {
    /// Its id.
    #[n(0)]
    pub id: String,
    /// Its title.
    #[n(1)]
    pub title: String,
    /// The text's body; [`content`] loads it.
    #[n(2)]
    pub body: Body,
    /// The time of the last write, in milliseconds since 1970.
    #[n(3)]
    pub updated_at: u64,
    /// The last writer.
    #[n(4)]
    pub updated_by: String,
    /// The index of the entry that last wrote it, for paging through lists.
    #[n(5)]
    pub order: u64,
    /// The creation time.
    #[n(6)]
    pub created_at: u64,
    /// The number of its history, once it has been replaced.
    #[n(7)]
    pub(crate) history: Option<u64>,
}

/// The strategy.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Strategy {
    /// The text's body; [`content`] loads it.
    #[n(0)]
    pub body: Body,
    /// The time of the last write, in milliseconds since 1970.
    #[n(1)]
    pub updated_at: u64,
    /// The last writer.
    #[n(2)]
    pub updated_by: String,
}

impl Document {
    fn written(self) -> Written {
        Written { at: self.updated_at, by: self.updated_by, sha256: None }
    }
}

impl Strategy {
    fn written(self) -> Written {
        Written { at: self.updated_at, by: self.updated_by, sha256: None }
    }
}

/// Returns a document without its text.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn document(state: &dyn Read, id: &str) -> Result<Option<Document>, Fault> {
    tables::DOCUMENTS.get(state, id)
}

/// Returns the strategy without its text; `None` if none was written.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn strategy(state: &dyn Read) -> Result<Option<Strategy>, Fault> {
    tables::STRATEGY.get(state, ())
}

/// Returns the text of a document or of the strategy. The document must come from the same state.
///
/// # Errors
/// A fault if the state cannot be read, or the text is missing.
pub fn content(state: &dyn Read, body: Body) -> Result<String, Fault> {
    bodies::text(state, body)
}

/// Returns documents without their texts, most recently written first: at most `limit` and 1,000,
/// and with `before` only those written by earlier entries.
///
/// # Errors
/// A fault if the state cannot be read, or an index refers to a missing row.
pub fn list(state: &dyn Read, before: Option<u64>, limit: usize) -> Result<Vec<Document>, Fault> {
    let mut range = tables::DOCUMENT_ORDER.all();
    if let Some(before) = before {
        range.end = Some(tables::DOCUMENT_ORDER.key((before, "")));
    }
    let keys = tables::DOCUMENT_ORDER.keys(state, range, Direction::Reverse);
    let mut found = Vec::new();
    for key in keys.take(limit.min(limits::DOCUMENTS_LIST_MAX)) {
        let (_, id) = key?;
        found.push(tables::DOCUMENTS.require(state, &id)?);
    }
    Ok(found)
}

/// Returns how many documents there are.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn count(state: &dyn Read) -> Result<u64, Fault> {
    Ok(tables::DOCUMENT_TOTALS.get(state, ())?.unwrap_or_default())
}

pub(crate) fn run(
    context: &mut Context<'_>,
    command: &DocumentCommand,
) -> Result<Reply, CommandError> {
    match command {
        DocumentCommand::Sync { id, title, content } => sync(context, id, title, content),
        DocumentCommand::Delete { id } => delete(context, id),
        DocumentCommand::SetStrategy { content } => set_strategy(context, content),
    }
}

/// Returns the last write of the content that a command would replace or delete, if any.
pub(crate) fn written(
    state: &dyn Read,
    command: &DocumentCommand,
) -> Result<Option<Written>, Fault> {
    match command {
        DocumentCommand::Sync { id, .. } | DocumentCommand::Delete { id } => {
            Ok(document(state, id)?.map(Document::written))
        }
        DocumentCommand::SetStrategy { .. } => Ok(strategy(state)?.map(Strategy::written)),
    }
}

fn sync(
    context: &mut Context<'_>,
    id: &str,
    title: &str,
    content: &Content,
) -> Result<Reply, CommandError> {
    check_id("docId", id)?;
    texts::check_line("title", title, limits::DOCUMENT_TITLE_CHARS_MAX)?;
    let before = document(context.state, id)?;
    let replaced = before.as_ref().map(|before| before.body);
    let text = bodies::check_text(context, "content", content, replaced)?;
    let count = count(context.state)?;
    if before.is_none() && count >= limits::DOCUMENTS_MAX {
        let what = "docId: the cluster has 5,000 documents, which is the limit; overwrite an \
            existing one (list_global_docs), or delete some in the web UI";
        return Err(Rejection::full(what).into());
    }
    let by = conversations::mark_active(context)?.id.clone();
    let history = before.as_ref().map(|before| keep_revision(context, before)).transpose()?;
    let body = bodies::store_text(context, text, None)?;
    match &before {
        Some(before) => tables::DOCUMENT_ORDER.delete(context.state, (before.order, id))?,
        None => tables::DOCUMENT_TOTALS.put(context.state, (), &count.saturating_add(1))?,
    }
    let document = Document {
        id: id.into(),
        title: title.into(),
        body,
        updated_at: revisions::time(context, before.as_ref().map(|before| before.updated_at)),
        updated_by: by,
        order: context.index,
        created_at: before.as_ref().map_or(context.now.at, |before| before.created_at),
        history,
    };
    tables::DOCUMENT_ORDER.put(context.state, (document.order, id), &())?;
    tables::DOCUMENTS.put(context.state, id, &document)?;
    events::record(context, "doc.sync", Some(id.into()), Some(title.into()))?;
    context.events.push(Event::Document { id: id.into() });
    Ok(Reply::Done)
}

/// Keeps the text of a document that is being replaced, and returns the number of its history.
fn keep_revision(context: &mut Context<'_>, document: &Document) -> Result<u64, CommandError> {
    let number = document.history.unwrap_or(document.body.number);
    let revision = Revision {
        at: document.updated_at,
        by: document.updated_by.clone(),
        title: Some(document.title.clone()),
        body: Some(document.body),
        replaced_tick: context.now.tick,
    };
    history::keep(context, number, &revision)?;
    Ok(number)
}

fn delete(context: &mut Context<'_>, id: &str) -> Result<Reply, CommandError> {
    let Some(before) = document(context.state, id)? else {
        return Err(Rejection::not_found(EntityKind::Document, id).into());
    };
    conversations::mark_active(context)?;
    let left = count(context.state)?.saturating_sub(1);
    tables::DOCUMENT_TOTALS.put(context.state, (), &left)?;
    tables::DOCUMENT_ORDER.delete(context.state, (before.order, id))?;
    tables::DOCUMENTS.delete(context.state, id)?;
    if let Some(number) = before.history {
        bodies::sweep_history(context, number)?;
    }
    bodies::drop_text(context, before.body)?;
    events::record(context, "doc.delete", Some(id.into()), Some(before.title))?;
    context.events.push(Event::Document { id: id.into() });
    Ok(Reply::Done)
}

fn set_strategy(context: &mut Context<'_>, content: &Content) -> Result<Reply, CommandError> {
    let before = strategy(context.state)?;
    let replaced = before.as_ref().map(|before| before.body);
    let text = bodies::check_text(context, "content", content, replaced)?;
    let by = conversations::mark_active(context)?.id.clone();
    if let Some(Strategy { body, updated_at: at, updated_by }) = before.clone() {
        let replaced_tick = context.now.tick;
        let revision =
            Revision { at, by: updated_by, title: None, body: Some(body), replaced_tick };
        history::keep(context, history::STRATEGY, &revision)?;
    }
    let body = bodies::store_text(context, text, None)?;
    let updated_at = revisions::time(context, before.as_ref().map(|before| before.updated_at));
    let strategy = Strategy { body, updated_at, updated_by: by };
    tables::STRATEGY.put(context.state, (), &strategy)?;
    events::record(context, "strategy.update", None, None)?;
    context.events.push(Event::Strategy);
    Ok(Reply::Done)
}
