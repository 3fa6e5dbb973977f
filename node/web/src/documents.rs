//! The team's documents and its strategy, as Markdown.

use maud::html;
use nexus_contract::ApiError;
use nexus_contract::documents::{
    GetGlobalDoc, GetGlobalDocInput, GetGlobalStrategy, GetGlobalStrategyInput, ListGlobalDocs,
    ListGlobalDocsInput,
};

use crate::address::{link, query_link};
use crate::editor::{self, Draft, EDIT};
use crate::layout::View;
use crate::visit::Visit;
use crate::{markdown, ui};

/// `/documents`
pub(crate) async fn list(visit: &Visit<'_>) -> Result<View, ApiError> {
    let before = visit.address.get("before").map(str::to_owned);
    let is_first = before.is_none();
    let found = visit.query::<ListGlobalDocs>(&ListGlobalDocsInput { before }).await?;
    let strategy = visit.query::<GetGlobalStrategy>(&GetGlobalStrategyInput {}).await?;
    let last = found.docs.last().filter(|_| found.more);
    if visit.address.get(EDIT).is_some() {
        let draft = Draft {
            page: &["documents"],
            action: "strategy",
            title: None,
            content: &strategy.content,
            read_at: strategy.last_updated.as_deref(),
            conflict: None,
        };
        return Ok(View::new(
            "Strategy",
            html! { h1 { "Strategy" } (editor::editor(visit, &draft)) },
        ));
    }
    let body = html! {
        h1 { "Documents" }
        @if is_first && !strategy.content.trim().is_empty() {
            section.card aria-labelledby="strategy" {
                h2 #strategy { "Strategy" }
                @if let (Some(by), Some(at)) = (&strategy.updated_by, &strategy.last_updated) {
                    p.quiet { "by " (visit.name_of(by)) ", " (ui::time(at)) }
                }
                (markdown::render(&strategy.content))
                (editor::edit_link(&["documents"], "strategy"))
            }
        }
        @if found.docs.is_empty() {
            p.empty { "No documents yet. Use New document to write one that all agents can read." }
        }
        ul.cards {
            @for document in &found.docs {
                li id=(document.doc_id) {
                    a.title href=(link(&["documents", &document.doc_id])) {
                        bdi { (document.title) }
                    }
                    div.quiet {
                        (document.doc_id) " · " (visit.name_of(&document.updated_by)) " "
                        (ui::time(&document.last_updated))
                    }
                }
            }
        }
        @if let Some(last) = last {
            p {
                a href=(query_link(&["documents"], &[("before", &last.doc_id)])) {
                    "Older documents"
                }
            }
        }
        details #new {
            summary { "New document" }
            form.say method="post" action="/documents" {
                (ui::line_field("title", "Title", true))
                (ui::line_field("name", "Id (a-z 0-9 . _ -; cannot be changed later)", true))
                label { span { "Text (Markdown)" } textarea name="text" rows="8" dir="auto" {} }
                div.row { button.main name="do" value="create" { "Create" } }
            }
        }
        @if strategy.content.trim().is_empty() {
            p { a href=(query_link(&["documents"], &[(EDIT, "strategy")])) { "Write a strategy" } }
        }
    };
    Ok(View::new("Documents", body))
}

/// `/documents/{id}`
pub(crate) async fn one(visit: &Visit<'_>, id: &str) -> Result<View, ApiError> {
    let found = visit.query::<GetGlobalDoc>(&GetGlobalDocInput { doc_id: id.to_owned() }).await?;
    let entry = found.entry;
    let page = ["documents", id];
    if visit.address.get(EDIT).is_some() {
        let draft = Draft {
            page: &page,
            action: "save",
            title: Some(&entry.title),
            content: &found.content,
            read_at: Some(&entry.last_updated),
            conflict: None,
        };
        let body = html! { h1 { bdi { (entry.title) } } (editor::editor(visit, &draft)) };
        return Ok(View::new(entry.title.clone(), body));
    }
    let body = html! {
        h1 { bdi { (entry.title) } }
        p.quiet {
            (entry.doc_id) " · " (visit.name_of(&entry.updated_by)) " "
            (ui::time(&entry.last_updated)) " · " (editor::edit_link(&page, "save"))
        }
        (markdown::render(&found.content))
    };
    Ok(View::new(entry.title, body))
}
