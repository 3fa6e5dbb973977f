//! Tools for the cluster's documents and its shared strategy document.

use nexus_contract::documents::{
    DocumentEntry, GetGlobalDocInput, GetGlobalDocOutput, GetGlobalStrategyInput,
    GetGlobalStrategyOutput, ListGlobalDocsInput, ListGlobalDocsOutput, SyncGlobalDocInput,
    SyncGlobalDocOutput, UpdateGlobalStrategyInput, UpdateGlobalStrategyOutput,
};
use nexus_contract::http::Done;
use nexus_contract::{ApiError, Listing, ReadMarks};
use nexus_domain::command::revisions::Revision;
use nexus_domain::documents::{self, Document};
use nexus_domain::{DocumentCommand, Rejection, Reply, limits};
use nexus_node_core::caller::{CallerState, person_caller};
use nexus_node_core::read_revisions::Subject;
use nexus_node_core::{Call, Context, ToolResult, errors, write_marks};
use nexus_node_format::names::shown_name;
use nexus_node_format::time;
use nexus_raft::Committed;
use nexus_rt::boxed;

use super::{revisions, uploads};

/// The hint for an id that does not exist.
const LISTING: Listing = Listing::Documents;

/// `sync_global_doc`.
pub(crate) async fn sync_global_doc(
    context: &Context,
    call: &Call<'_>,
    input: SyncGlobalDocInput,
) -> ToolResult {
    let SyncGlobalDocInput { doc_id, title, content, expected_updated_at } = input;
    let subject = Subject::Document(&doc_id);
    let expected = revisions::required(context, call, subject, expected_updated_at.as_deref())?;
    let sync = |content| {
        let id = doc_id.clone();
        let title = title.clone();
        let sync = DocumentCommand::Sync { id, title, content };
        revisions::command(Some(&expected), Revision::Document(sync))
    };
    let committed = uploads::propose_text(context, call, "content", content, &sync).await?;
    expect_written(call, &committed)?;
    // The caller knows the text that this entry wrote, but not a later one.
    let stored = context.cluster.read_local(|view| documents::document(view, &doc_id));
    match stored.ok().flatten().filter(|stored| stored.order == committed.index) {
        Some(own) => context.revisions.note(call, subject, own.updated_at),
        None => context.revisions.forget(call, subject),
    }
    write_marks(&committed).stamp(&SyncGlobalDocOutput { ok: true, doc_id })
}

/// Deletes a document for a person: the revision that was written at `read_at`, or else the one
/// that they last read, if any.
///
/// # Errors
/// If the document does not exist or has changed, or any other error of the log.
#[boxed]
pub async fn delete_document(
    context: &Context,
    person: &str,
    id: String,
    read_at: Option<&str>,
) -> ToolResult {
    let call = Call::new("delete_document", CallerState::Known(person_caller(person)));
    let done = Done::new(format!("Deleted document {id}."));
    let subject = Subject::Document(&id);
    let expected = revisions::expected_or_read(context, &call, subject, read_at)?;
    let delete = Revision::Document(DocumentCommand::Delete { id: id.clone() });
    let committed = context.propose(&call, revisions::command(expected.as_ref(), delete)).await;
    let committed = committed.map_err(|failed| explain_refused_deletion(failed, &id))?;
    context.revisions.forget(&call, subject);
    write_marks(&committed).stamp(&done)
}

/// Rewords the refusal of an outdated deletion. The log's text is about a tool's write.
fn explain_refused_deletion(failed: errors::WriteError, id: &str) -> ApiError {
    let Some(Rejection::TextChanged { updated_at, by }) = &failed.rejection else {
        return failed.error;
    };
    let Some(at) = updated_at.map(time::text) else {
        return ApiError::new(failed.code(), format!("document {id} does not exist"));
    };
    let name = shown_name(by, "");
    let text =
        format!("the document was not deleted: {name} changed it at {at}; read that version first");
    ApiError::new(failed.code(), text)
}

/// `update_global_strategy`.
pub(crate) async fn update_global_strategy(
    context: &Context,
    call: &Call<'_>,
    input: UpdateGlobalStrategyInput,
) -> ToolResult {
    let given = input.expected_updated_at.as_deref();
    let expected = revisions::required(context, call, Subject::Strategy, given)?;
    let set = |content| {
        let set = DocumentCommand::SetStrategy { content };
        revisions::command(Some(&expected), Revision::Document(set))
    };
    let committed = uploads::propose_text(context, call, "content", input.content, &set).await?;
    expect_written(call, &committed)?;
    context.revisions.forget(call, Subject::Strategy);
    write_marks(&committed).stamp(&UpdateGlobalStrategyOutput { ok: true })
}

/// `get_global_doc`: a read.
pub(crate) async fn get_global_doc(
    context: &Context,
    call: &Call<'_>,
    input: GetGlobalDocInput,
) -> ToolResult {
    let fresh = context
        .read(|view| {
            // The text is read from the same state as its entry, since it is deleted together with
            // it.
            let Some(found) = documents::document(view, &input.doc_id)? else { return Ok(None) };
            let content = documents::content(view, found.body)?;
            Ok(Some(GetGlobalDocOutput { entry: entry(&found), content }))
        })
        .await?;
    let marks = context.marks(call, &fresh);
    let found = fresh.value.ok_or_else(|| document_not_found(&marks, "docId", &input.doc_id))?;
    let subject = Subject::Document(&found.entry.doc_id);
    revisions::note_read(context, call, subject, &found.entry.last_updated);
    marks.stamp(&found)
}

/// `get_global_strategy`: a read.
pub(crate) async fn get_global_strategy(
    context: &Context,
    call: &Call<'_>,
    _input: GetGlobalStrategyInput,
) -> ToolResult {
    let fresh = context
        .read(|view| {
            let Some(found) = documents::strategy(view)? else { return Ok(None) };
            let content = documents::content(view, found.body)?;
            Ok(Some(GetGlobalStrategyOutput {
                content,
                last_updated: Some(time::text(found.updated_at)),
                updated_by: Some(found.updated_by),
            }))
        })
        .await?;
    if let Some(at) = fresh.value.as_ref().and_then(|found| found.last_updated.as_deref()) {
        revisions::note_read(context, call, Subject::Strategy, at);
    }
    let empty =
        GetGlobalStrategyOutput { content: String::new(), last_updated: None, updated_by: None };
    context.marks(call, &fresh).stamp(fresh.value.as_ref().unwrap_or(&empty))
}

/// `list_global_docs`: a read.
pub(crate) async fn list_global_docs(
    context: &Context,
    call: &Call<'_>,
    input: ListGlobalDocsInput,
) -> ToolResult {
    let fresh = context
        .read(|view| {
            let before = match &input.before {
                None => None,
                Some(id) => match documents::document(view, id)? {
                    Some(last) => Some(last.order),
                    None => return Ok(None),
                },
            };
            let page = documents::list(view, before, limits::DOCUMENTS_LIST_MAX)?;
            let last = page.last().map_or(0, |last| last.order);
            let more = !documents::list(view, Some(last), 1)?.is_empty();
            Ok(Some((page, more)))
        })
        .await?;
    let marks = context.marks(call, &fresh);
    let not_found =
        || document_not_found(&marks, "before", input.before.as_deref().unwrap_or_default());
    let (page, more) = fresh.value.ok_or_else(not_found)?;
    let docs: Vec<DocumentEntry> = page.iter().map(entry).collect();
    let count = u32::try_from(docs.len()).unwrap_or(u32::MAX);
    marks.stamp(&ListGlobalDocsOutput { count, docs, more })
}

/// Converts a document for a list.
pub fn entry(document: &Document) -> DocumentEntry {
    DocumentEntry {
        doc_id: document.id.clone(),
        title: document.title.clone(),
        last_updated: time::text(document.updated_at),
        updated_by: document.updated_by.clone(),
    }
}

fn document_not_found(marks: &ReadMarks, field: &str, id: &str) -> ApiError {
    errors::not_found_as_of(marks, field, &format!("document {id}"), LISTING)
}

/// Checks that the log's reply is that of a text write.
pub(crate) fn expect_written(call: &Call<'_>, committed: &Committed) -> Result<(), ApiError> {
    if matches!(committed.reply, Reply::Done | Reply::Replaced { .. }) {
        Ok(())
    } else {
        Err(errors::unexpected_reply(call.tool))
    }
}
