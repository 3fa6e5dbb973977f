//! The editor for documents and the strategy. On a conflicting save, it shows both versions, so
//! neither is lost.

use maud::{Markup, html};
use nexus_contract::documents::{
    GetGlobalDoc, GetGlobalDocInput, GetGlobalStrategy, GetGlobalStrategyInput, SyncGlobalDoc,
    SyncGlobalDocInput, UpdateGlobalStrategy, UpdateGlobalStrategyInput,
};
use nexus_contract::{ApiError, ErrorCode};

use crate::actions::Outcome;
use crate::address::{Form, link, query_link};
use crate::layout::View;
use crate::ui;
use crate::visit::Visit;

/// The query parameter that opens the editor.
pub(crate) const EDIT: &str = "edit";

/// A text that is being edited.
pub(crate) struct Draft<'a> {
    /// The path of its page.
    pub(crate) page: &'a [&'a str],
    /// The form action that saves it.
    pub(crate) action: &'a str,
    /// Its title, if it has one.
    pub(crate) title: Option<&'a str>,
    /// The text.
    pub(crate) content: &'a str,
    /// The time of the revision that it is based on; `None` for a new text.
    pub(crate) read_at: Option<&'a str>,
    /// A conflicting revision, which becomes the new base.
    pub(crate) conflict: Option<Revision>,
}

/// A revision that another author saved.
pub(crate) struct Revision {
    by: String,
    at: String,
    content: String,
}

/// Renders the editor form.
pub(crate) fn editor(visit: &Visit<'_>, draft: &Draft<'_>) -> Markup {
    let read_at = draft.conflict.as_ref().map(|conflict| conflict.at.as_str()).or(draft.read_at);
    html! {
        form.say method="post" action=(query_link(draft.page, &[(EDIT, draft.action)]))
            data-kept[draft.conflict.is_some()] {
            @if let Some(conflict) = &draft.conflict { (conflict_notice(visit, conflict)) }
            @if let Some(title) = draft.title {
                label { span { "Title" } input name="title" value=(title) required dir="auto"; }
            }
            label {
                span { "Text (Markdown)" }
                // Browsers drop a leading newline.
                textarea name="text" rows="24" dir="auto" { "\n" (draft.content) }
            }
            input type="hidden" name="read_at" value=(read_at.unwrap_or_default());
            div.row {
                button.main name="do" value=(draft.action) { "Save" }
                a href=(link(draft.page)) { "Cancel" }
            }
        }
    }
}

/// Renders the link that opens the editor.
pub(crate) fn edit_link(page: &[&str], action: &str) -> Markup {
    html! { a href=(query_link(page, &[(EDIT, action)])) { "Edit" } }
}

/// Creates a document, unless its name is taken.
pub(crate) async fn create(visit: &Visit<'_>, form: &Form) -> Result<Outcome, ApiError> {
    let id = form.get("name").trim().to_owned();
    match visit.query::<GetGlobalDoc>(&GetGlobalDocInput { doc_id: id.clone() }).await {
        // The form may have been submitted twice.
        Ok(there) if there.content != form.get("text") => {
            let title = there.entry.title;
            let text = format!("a document with the id {id} already exists: {title}");
            Err(ApiError::new(ErrorCode::Conflict, text))
        }
        Err(error) if error.code != ErrorCode::NotFound => Err(error),
        Ok(_) | Err(_) => save(visit, form, &id).await,
    }
}

/// Saves a document.
pub(crate) async fn save(visit: &Visit<'_>, form: &Form, id: &str) -> Result<Outcome, ApiError> {
    let page = ["documents", id];
    let input = SyncGlobalDocInput {
        doc_id: id.to_owned(),
        title: form.get("title").trim().to_owned(),
        content: form.get("text").to_owned(),
        expected_updated_at: form.optional("read_at"),
    };
    if is_saved(visit.call::<SyncGlobalDoc>(form.request_id("save"), &input).await)? {
        return Ok(Outcome::Redirect(link(&page)));
    }
    let now = visit.query::<GetGlobalDoc>(&GetGlobalDocInput { doc_id: id.to_owned() }).await?;
    let (by, at) = (now.entry.updated_by, now.entry.last_updated);
    let mine = Draft {
        page: &page,
        action: "save",
        title: Some(&input.title),
        content: &input.content,
        read_at: None,
        conflict: Some(Revision { by, at, content: now.content }),
    };
    Ok(Outcome::Page(View::new(input.title.clone(), editor(visit, &mine))))
}

/// Saves the strategy.
pub(crate) async fn save_strategy(visit: &Visit<'_>, form: &Form) -> Result<Outcome, ApiError> {
    let page = ["documents"];
    let input = UpdateGlobalStrategyInput {
        content: form.get("text").to_owned(),
        expected_updated_at: form.optional("read_at"),
    };
    let now = visit.query::<GetGlobalStrategy>(&GetGlobalStrategyInput {}).await?;
    // Two people may create the first revision at once, or one may submit it twice.
    let is_first = input.expected_updated_at.is_none();
    let is_taken = is_first && now.last_updated.is_some() && now.content != input.content;
    let request = form.request_id("strategy");
    if !is_taken && is_saved(visit.call::<UpdateGlobalStrategy>(request, &input).await)? {
        return Ok(Outcome::Redirect(link(&page)));
    }
    let now = visit.query::<GetGlobalStrategy>(&GetGlobalStrategyInput {}).await?;
    let (by, at) = (now.updated_by.unwrap_or_default(), now.last_updated.unwrap_or_default());
    let mine = Draft {
        page: &page,
        action: "strategy",
        title: None,
        content: &input.content,
        read_at: None,
        conflict: Some(Revision { by, at, content: now.content }),
    };
    Ok(Outcome::Page(View::new("Strategy", editor(visit, &mine))))
}

/// Returns whether a save succeeded; `false` on a conflict.
fn is_saved<T>(saved: Result<T, ApiError>) -> Result<bool, ApiError> {
    match saved {
        Ok(_) => Ok(true),
        Err(error) if error.code == ErrorCode::Conflict => Ok(false),
        Err(error) => Err(error),
    }
}

/// Renders the conflicting revision and its author.
fn conflict_notice(visit: &Visit<'_>, conflict: &Revision) -> Markup {
    html! {
        p.bad role="alert" {
            (visit.name_of(&conflict.by)) " changed this at " (ui::time(&conflict.at))
            ", while you were editing, so nothing was saved. Merge the changes from "
            "the saved version into your text, then save again."
        }
        details open { summary { "Saved version" } pre { (conflict.content) } }
    }
}
