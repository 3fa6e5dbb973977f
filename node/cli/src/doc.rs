//! `nexus doc`: lists, shows, writes and deletes the cluster's shared documents.
//!
//! A write replaces an existing document only if its author has read that revision, or forces
//! it. A revision is the time of the last write.

use std::io::IsTerminal as _;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use nexus_contract::documents::{
    DocumentEntry, GetGlobalDoc, GetGlobalDocInput, GetGlobalDocOutput, ListGlobalDocs,
    ListGlobalDocsInput, PATH_DOCUMENTS, SyncGlobalDoc, SyncGlobalDocInput,
};
use nexus_contract::http::{Reading, ReadingKind};
use nexus_contract::{ApiError, ErrorCode, Hint, Listing, limits, spelling};
use nexus_node_format::names::shown_name;
use nexus_node_format::time::{self, local_text};
use nexus_rt::boxed;
use serde_json::{Map, Value, json};

use crate::out::{Out, age_cell};
use crate::peers::Names;
use crate::person::{CallerArgs, print_answer};
use crate::{Exit, Failure, call, percent_encoded};

const AFTER_HELP: &str = "\
Documents are Markdown texts that all agents and people share. To change one,
first read it with `nexus doc show`. The write is refused if someone has changed
the document since.

Examples:
  nexus doc                           list the documents
  nexus doc write style STYLE.md      create a document
  nexus doc show style > style.md     save its text
  nexus doc write style style.md      replace that text
  make report | nexus doc write report --force";

/// Arguments of `nexus doc`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct DocArgs {
    #[command(subcommand)]
    verb: Option<Verb>,
    /// The acting person and the output format.
    #[command(flatten)]
    pub caller: CallerArgs,
}

#[derive(Debug, clap::Subcommand)]
enum Verb {
    /// List the documents, most recently changed first
    List,
    /// Print a document
    Show {
        /// The document's id
        id: String,
    },
    /// Create or replace a document
    Write(WriteArgs),
    /// Delete a document permanently, for everyone
    #[command(alias = "rm")]
    Delete {
        /// The document's id
        id: String,
    },
}

#[derive(Debug, clap::Args)]
struct WriteArgs {
    /// The document's id, made of letters, digits, dots, dashes and underscores
    id: String,
    /// The file with the text [default: standard input]
    file: Option<PathBuf>,
    /// Set the title [default: the current title, else the first heading, else the id]
    #[arg(long)]
    title: Option<String>,
    /// Fail unless the document is at this revision [default: the one that you last read]
    #[arg(long, conflicts_with = "force")]
    revision: Option<String>,
    /// Replace the document even if it has changes that you have not read
    #[arg(long)]
    force: bool,
}

/// Runs the command.
///
/// # Errors
/// If the text cannot be read, the document has changed, or the node is unreachable or refuses the
/// request.
#[boxed]
pub async fn run(args: DocArgs, out: &mut Out) -> Result<Exit, Failure> {
    match args.verb.unwrap_or(Verb::List) {
        Verb::List => list(&args.caller, out).await,
        Verb::Show { id } => show(&args.caller, &id, out).await,
        Verb::Write(write_args) => write(&args.caller, write_args, out).await,
        Verb::Delete { id } => delete(&args.caller, &id, out).await,
    }
}

async fn list(caller: &CallerArgs, out: &mut Out) -> Result<Exit, Failure> {
    let (docs, mut result) = all(caller).await?;
    if out.is_json() {
        result.insert("count".to_owned(), json!(docs.len()));
        result.insert("docs".to_owned(), json!(docs));
        out.value(&result);
        return Ok(Exit::Done);
    }
    if docs.is_empty() {
        out.line("No documents yet.");
        out.hint("create one with `nexus doc write ID FILE`");
    } else {
        let names = Names::load(&caller.local.node()?).await?;
        let row = |doc: DocumentEntry| {
            let by = names.of(&doc.updated_by).to_owned();
            vec![doc.doc_id, doc.title, age_cell(&doc.last_updated), by]
        };
        out.table(&["ID", "TITLE", "CHANGED", "BY"], docs.into_iter().map(row).collect());
    }
    call::show_marks(&result, out);
    Ok(Exit::Done)
}

/// Returns the documents of all pages, and the result for the last page.
async fn all(caller: &CallerArgs) -> Result<(Vec<DocumentEntry>, Map<String, Value>), Failure> {
    let mut docs = Vec::new();
    let mut input = ListGlobalDocsInput::default();
    loop {
        let (page, result) = caller.person.call::<ListGlobalDocs>(&caller.local, &input).await?;
        input.before =
            if page.more { page.docs.last().map(|last| last.doc_id.clone()) } else { None };
        docs.extend(page.docs);
        if input.before.is_none() {
            return Ok((docs, result));
        }
    }
}

/// Returns a document and the tool's result; `None` if it does not exist.
async fn get(
    caller: &CallerArgs,
    id: &str,
) -> Result<Option<(GetGlobalDocOutput, Map<String, Value>)>, Failure> {
    let input = GetGlobalDocInput { doc_id: id.to_owned() };
    match caller.person.peek::<GetGlobalDoc>(&caller.local, &input).await {
        Err(Failure::Refused(error)) if error.code == ErrorCode::NotFound => Ok(None),
        other => other.map(Some),
    }
}

async fn not_found(caller: &CallerArgs, id: &str) -> Failure {
    let docs = all(caller).await.map(|(docs, _)| docs).unwrap_or_default();
    let hint = match spelling::nearest(id, docs.iter().map(|doc| doc.doc_id.as_str())) {
        Some(nearest) => Hint::text(format!("did you mean {nearest}?")),
        None => Listing::Documents.into(),
    };
    let text = format!("document {id} does not exist");
    ApiError::new(ErrorCode::NotFound, text).with_hint(hint).into()
}

async fn show(caller: &CallerArgs, id: &str, out: &mut Out) -> Result<Exit, Failure> {
    let Some((doc, result)) = get(caller, id).await? else {
        return Err(not_found(caller, id).await);
    };
    let reading = time::millis(&doc.entry.last_updated).map(|revision| Reading {
        kind: ReadingKind::Document,
        id: doc.entry.doc_id.clone(),
        revision,
    });
    print_answer((doc, result), out, |doc, out| {
        out.contents(&doc.content);
        let revision = doc.entry.last_updated;
        out.hint(&format!("to change it: nexus doc write {id} FILE --revision {revision}"));
    });
    caller.note_printed(Vec::from_iter(reading), out).await;
    Ok(Exit::Done)
}

async fn write(caller: &CallerArgs, args: WriteArgs, out: &mut Out) -> Result<Exit, Failure> {
    let WriteArgs { id, file, title, revision, force } = args;
    let content = read_text(file.as_deref())?;
    let current = get(caller, &id).await?.map(|(doc, _)| doc.entry);
    if current.is_none() && revision.is_some() {
        return Err(not_found(caller, &id).await);
    }
    let done = format!("{} document {id}.", if current.is_some() { "Updated" } else { "Created" });
    let title = title
        .or_else(|| current.as_ref().map(|current| current.title.clone()))
        .or_else(|| first_heading(&content))
        .unwrap_or_else(|| id.clone());
    let forced = if force { current.as_ref() } else { None };
    let expected_updated_at = revision.or_else(|| forced.map(|it| it.last_updated.clone()));
    let input = SyncGlobalDocInput { doc_id: id, title, content, expected_updated_at };
    let show = |_, out: &mut Out| {
        out.line(&done);
        if let Some(old) = forced.filter(|old| old.updated_by != caller.by()) {
            let by = shown_name(&old.updated_by, "");
            let at = local_text(&old.last_updated);
            out.warning(&format!("this replaced the text that {by} wrote at {at}"));
        }
    };
    match (caller.call::<SyncGlobalDoc>(&input, out, show).await, &current) {
        (Err(Failure::Refused(error)), Some(current))
            if error.code == ErrorCode::Conflict && error.field() == Some("expectedUpdatedAt") =>
        {
            Err(unread(current).into())
        }
        (written, _) => written,
    }
}

async fn delete(caller: &CallerArgs, id: &str, out: &mut Out) -> Result<Exit, Failure> {
    if get(caller, id).await?.is_none() {
        return Err(not_found(caller, id).await);
    }
    let by = percent_encoded(&caller.by());
    let path = format!("{PATH_DOCUMENTS}/{}?by={by}", percent_encoded(id));
    let result: Map<String, Value> = caller.local.node()?.delete(&path).await?;
    if out.is_json() {
        out.value(&result);
    } else {
        out.line(&format!("Deleted document {id}."));
        call::show_marks(&result, out);
    }
    Ok(Exit::Done)
}

/// Returns the refusal to replace a revision that the person has not read.
fn unread(current: &DocumentEntry) -> ApiError {
    let id = &current.doc_id;
    let by = shown_name(&current.updated_by, "");
    let at = local_text(&current.last_updated);
    let problem = format!(
        "document {id} already exists with a text that you have not read: {by} wrote it at {at}"
    );
    let hint = format!(
        "merge your changes with the text of `nexus doc show {id}`, or overwrite it with --force"
    );
    ApiError::new(ErrorCode::Conflict, problem).with_hint(Hint::text(hint))
}

/// Reads a file, or standard input if there is none or it is `-`.
fn read_text(file: Option<&Path>) -> Result<String, Failure> {
    if file.is_none() && std::io::stdin().is_terminal() {
        return Err(Failure::Usage("the text is missing: name a file, or pipe it in".to_owned()));
    }
    let text = match file.filter(|path| path.as_os_str() != "-") {
        Some(path) => std::fs::read_to_string(path)
            .with_context(|| format!("cannot read {}", path.display()))?,
        None => std::io::read_to_string(std::io::stdin()).context("cannot read standard input")?,
    };
    if file.is_none() && text.is_empty() {
        let usage = "standard input is empty: to store a file, run `nexus doc write ID FILE`";
        return Err(Failure::Usage(usage.to_owned()));
    }
    Ok(text.trim_start_matches('\u{feff}').to_owned())
}

/// Returns the heading on the first line, if it fits into a title.
fn first_heading(text: &str) -> Option<String> {
    let heading = text.trim_start().lines().next()?.strip_prefix("# ")?.trim();
    let chars = u32::try_from(heading.chars().count()).ok()?;
    (1..=limits::DOCUMENT_TITLE_CHARS_MAX).contains(&chars).then(|| heading.to_owned())
}
