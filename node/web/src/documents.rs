//! The Docs section: the team's documents, its strategy and its principles.

mod editor;
mod history;
mod merge;
mod principles;

use editor::Draft;
use maud::{Markup, html};
use nexus_contract::documents::{
    DocumentEntry, GetGlobalDoc, GetGlobalDocInput, GetGlobalStrategy, GetGlobalStrategyInput,
    ListGlobalDocs, ListGlobalDocsInput,
};
use nexus_contract::{ApiError, ErrorCode};
use nexus_node_tools::content::documents::delete_document;

use crate::address::{Form, link, query_link};
use crate::markdown;
use crate::pages::{self, Outcome};
use crate::strings::{chat::documents as strings, layout};
use crate::ui::{self, lucide};
use crate::view::View;
use crate::visit::Visit;

/// The number of documents on a page.
const PAGE: usize = 100;

/// A document or the strategy.
#[derive(Debug, Clone, Copy)]
enum Subject<'a> {
    /// The document with this id.
    Document(&'a str),
    Strategy,
}

impl<'a> Subject<'a> {
    fn id(self) -> Option<&'a str> {
        match self {
            Self::Document(id) => Some(id),
            Self::Strategy => None,
        }
    }

    /// Returns the link to its page, with `query` added.
    fn link(self, query: &[(&str, &str)]) -> String {
        match self {
            Self::Document(id) => query_link(&["documents", id], query),
            Self::Strategy => {
                query_link(&["documents"], &[query, &[("view", "strategy")]].concat())
            }
        }
    }

    /// Returns the action that saves it, which is also the value of `?edit=`.
    fn action(self) -> &'static str {
        match self {
            Self::Document(_) => "save",
            Self::Strategy => "strategy",
        }
    }
}

/// The saved revision of a document or the strategy.
#[derive(Debug, Default)]
struct Saved {
    title: String,
    content: String,
    /// The author's id; empty if there is no strategy yet.
    by: String,
    /// The time of the write; empty if there is no strategy yet.
    at: String,
}

impl Saved {
    /// Like [`Self::load`], but returns empty fields for a document that does not exist, so that
    /// its editor keeps a text whose document was deleted.
    async fn load_for_editor(visit: &Visit<'_>, subject: Subject<'_>) -> Result<Self, ApiError> {
        match Self::load(visit, subject).await {
            Err(error) if error.code == ErrorCode::NotFound => Ok(Self::default()),
            loaded => loaded,
        }
    }

    async fn load(visit: &Visit<'_>, subject: Subject<'_>) -> Result<Self, ApiError> {
        if let Subject::Document(id) = subject {
            let input = GetGlobalDocInput { doc_id: id.to_owned() };
            let found = visit.query::<GetGlobalDoc>(&input).await?;
            let DocumentEntry { title, updated_by, last_updated, .. } = found.entry;
            return Ok(Self { title, content: found.content, by: updated_by, at: last_updated });
        }
        let found = visit.query::<GetGlobalStrategy>(&GetGlobalStrategyInput {}).await?;
        Ok(Self {
            title: strings::strategy().to_owned(),
            content: found.content,
            by: found.updated_by.unwrap_or_default(),
            at: found.last_updated.unwrap_or_default(),
        })
    }
}

/// Renders a page below `/documents`.
pub(crate) async fn view(visit: &Visit<'_>, rest: &[&str]) -> Result<View, ApiError> {
    match (rest, visit.address.get("view"), visit.address.get("edit")) {
        ([], Some("principles"), _) => Box::pin(principles::view(visit)).await,
        ([], Some("strategy"), _) | ([], _, Some(_)) => {
            Box::pin(one(visit, Subject::Strategy)).await
        }
        ([], ..) => Box::pin(list(visit)).await,
        ([id], ..) => Box::pin(one(visit, Subject::Document(id))).await,
        _ => Err(pages::not_found()),
    }
}

/// Performs the action of a form below `/documents`.
pub(crate) async fn submit(
    visit: &Visit<'_>,
    form: &Form,
    rest: &[&str],
) -> Result<Outcome, ApiError> {
    match (rest, form.get("do")) {
        ([], "create") => Box::pin(editor::create(visit, form)).await,
        ([], "strategy") => Box::pin(editor::save(visit, form, Subject::Strategy)).await,
        ([], "pin" | "retire") => Box::pin(principles::submit(visit, form)).await,
        ([id], "save") => Box::pin(editor::save(visit, form, Subject::Document(id))).await,
        ([id], "delete") => {
            let context = &visit.node().context;
            let read_at = form.optional("read_at");
            Box::pin(delete_document(context, visit.person, (*id).to_owned(), read_at.as_deref()))
                .await?;
            Ok(Outcome::Redirect(link(&["documents"])))
        }
        (_, action) => Err(pages::unknown_action(action)),
    }
}

/// Returns the label of the control that fills a tool's argument.
pub(crate) fn field_label(field: &str) -> Option<&'static str> {
    match field {
        "docId" => Some(strings::id()),
        "title" => Some(strings::title()),
        "content" => Some(strings::text()),
        _ => None,
    }
}

fn tabs(current: &str) -> Markup {
    let all = [
        ("", strings::documents()),
        ("strategy", strings::strategy()),
        ("principles", strings::principles()),
    ];
    let all = all.map(|(view, title)| (view, query_link(&["documents"], &[("view", view)]), title));
    ui::tabs(layout::docs(), current, &all)
}

/// Returns a page of the documents whose title or id has all `words`, and whether more follow.
async fn find(visit: &Visit<'_>, words: &str) -> Result<(Vec<DocumentEntry>, bool), ApiError> {
    let words = words.to_lowercase();
    let is_match = |document: &DocumentEntry| {
        let names = format!("{} {}", document.title, document.doc_id).to_lowercase();
        words.split_whitespace().all(|word| names.contains(word))
    };
    let mut before = visit.address.get("before").map(str::to_owned);
    let mut found = Vec::new();
    loop {
        let page = visit.query::<ListGlobalDocs>(&ListGlobalDocsInput { before }).await?;
        before = if page.more { page.docs.last().map(|last| last.doc_id.clone()) } else { None };
        found.extend(page.docs.into_iter().filter(is_match));
        if found.len() > PAGE || before.is_none() {
            let has_more = found.len() > PAGE;
            found.truncate(PAGE);
            return Ok((found, has_more));
        }
    }
}

/// `/documents`
async fn list(visit: &Visit<'_>) -> Result<View, ApiError> {
    let words = visit.address.get("q").unwrap_or_default();
    let (found, has_more) = find(visit, words).await?;
    let search_texts = html! {
        a.button href=(query_link(&["search"], &[("q", words)])) { (strings::search_texts()) }
    };
    let body = html! {
        @if !found.is_empty() {
            ul #documents.rows { @for document in &found { (row(visit, document)) } }
            div.actions.document-more {
                @if has_more && let Some(last) = found.last() {
                    a.button href=(visit.address.with(&[("before", last.doc_id.as_str())])) {
                        (strings::older())
                    }
                }
                @if !words.is_empty() { (search_texts) }
            }
        } @else if words.is_empty() {
            (ui::empty(lucide::LuFileText, strings::no_documents(), strings::documents_hint(),
                &html! { button type="button" popovertarget="new-document" { (strings::new()) } }))
        } @else {
            (ui::empty(lucide::LuSearch, strings::no_match(), strings::no_match_hint(),
                &search_texts))
        }
        (editor::new_dialog())
    };
    let toolbar = html! {
        (tabs(""))
        @if !found.is_empty() || !words.is_empty() {
            form #find.document-find method="get" action="/documents" role="search" {
                input type="search" name="q" value=(words) dir="auto" aria-label=(strings::find())
                    placeholder=(strings::find());
            }
        }
    };
    let actions = html! {
        button.primary type="button" popovertarget="new-document" data-key="c" {
            (strings::new()) (ui::key("c"))
        }
    };
    Ok(View::new(layout::docs(), body).toolbar(toolbar).actions(actions).full_width())
}

fn row(visit: &Visit<'_>, document: &DocumentEntry) -> Markup {
    html! {
        li.row id={ "document-" (document.doc_id) } data-row {
            (ui::icon(lucide::LuFileText))
            a.row-title href=(link(&["documents", &document.doc_id])) {
                (ui::text(&document.title))
            }
            span.row-meta {
                span.truncate.document-author { (visit.name_of(&document.updated_by)) }
                (ui::time(&document.last_updated))
            }
        }
    }
}

/// Renders a document or the strategy: its text, the changes of `?revision=`, or with `?edit=` the
/// editor.
async fn one(visit: &Visit<'_>, subject: Subject<'_>) -> Result<View, ApiError> {
    let is_edit = visit.address.get("edit").is_some();
    let saved = if is_edit {
        Saved::load_for_editor(visit, subject).await?
    } else {
        Saved::load(visit, subject).await?
    };
    let history = history::History::new(subject, &saved);
    let revision = visit.address.get("revision");
    if is_edit {
        let restored = revision.map(|at| history.text(visit, at)).transpose()?;
        let (content, read_at) = match &restored {
            // The link names the revision to replace, so a live update cannot move it on.
            Some(text) => (text.as_str(), visit.address.get("read_at").unwrap_or_default()),
            None => (saved.content.as_str(), saved.at.as_str()),
        };
        let title = saved.title.as_str();
        let draft = Draft { subject, title, content, read_at, before_title: title };
        return Ok(editor::view(visit, &draft));
    }
    let edit = subject.link(&[("edit", subject.action())]);
    let text = match revision {
        Some(at) => history.changes(visit, at)?,
        None if subject.id().is_none() && saved.content.trim().is_empty() => ui::empty(
            lucide::LuCompass,
            strings::no_strategy(),
            strings::strategy_hint(),
            &html! { a.button href=(edit) { (strings::write_strategy()) } },
        ),
        None => markdown::document(&saved.content),
    };
    let body =
        html! { div.document { div #document.document-text { (text) } (history.list(visit)?) } };
    let delete = html! {
        form method="post" action=(subject.link(&[])) {
            (ui::hidden("read_at", &saved.at))
            button name="do" value="delete" data-confirm=(strings::confirm_delete()) {
                (ui::icon(lucide::LuTrash2)) (strings::delete())
            }
        }
    };
    let actions = html! {
        a.button href=(edit) data-key="c" { (ui::icon(lucide::LuPencil)) (strings::edit()) }
        @if subject.id().is_some() { (ui::menu(&delete)) }
    };
    let view = match subject {
        Subject::Document(_) => {
            View::new(saved.title.as_str(), body).parent(layout::docs(), "/documents")
        }
        Subject::Strategy => View::new(layout::docs(), body).toolbar(tabs("strategy")),
    };
    Ok(view.actions(actions).full_width())
}
