//! The editor for documents and the strategy. On a conflicting save, it shows both versions, so
//! neither is lost.

use maud::{Markup, html};
use nexus_contract::documents::{
    SyncGlobalDoc, SyncGlobalDocInput, UpdateGlobalStrategy, UpdateGlobalStrategyInput,
};
use nexus_contract::{ApiError, ErrorCode};

use super::{Saved, Subject};
use crate::address::Form;
use crate::pages::Outcome;
use crate::review;
use crate::strings::chat::documents as strings;
use crate::strings::{layout, ui as words};
use crate::ui::{self, Tone};
use crate::view::View;
use crate::visit::Visit;

/// A text that is being edited.
#[derive(Debug)]
pub(super) struct Draft<'a> {
    /// The document or the strategy.
    pub(super) subject: Subject<'a>,
    /// Its title.
    pub(super) title: &'a str,
    /// The text.
    pub(super) content: &'a str,
    /// The time of the revision that it is based on; empty for a new text.
    pub(super) read_at: &'a str,
}

/// Renders the editor. `conflict` is a revision that another author has saved meanwhile.
pub(super) fn view(visit: &Visit<'_>, draft: &Draft<'_>, conflict: Option<&Saved>) -> View {
    let subject = draft.subject;
    let action = draft.subject.action();
    let body = html! {
        form #editor.stack.document-editor method="post" action=(subject.link(&[("edit", action)]))
            data-kept[conflict.is_some()] {
            @if let Some(saved) = conflict { (conflict_notice(visit, draft, saved)) }
            @if subject.id().is_some() {
                (ui::line_field("title", strings::title(), draft.title, true))
            }
            (ui::text_field("text", strings::text(), draft.content, false))
            (ui::hidden("read_at", draft.read_at))
            div.actions.end {
                a.button href=(subject.link(&[])) { (words::cancel()) }
                button.primary name="do" value=(action) { (words::save()) }
            }
        }
    };
    let body = html! { div.document { (body) } };
    View::new(draft.title, body).parent(layout::docs(), "/documents").full_width()
}

/// Renders the conflicting revision, and how the draft differs from it.
fn conflict_notice(visit: &Visit<'_>, draft: &Draft<'_>, saved: &Saved) -> Markup {
    let notice = html! {
        p { b { (strings::conflict()) } }
        p { (strings::revision()) " " (visit.name_of(&saved.by)) " " (ui::time(&saved.at)) }
        p { (strings::conflict_hint()) }
    };
    let file = format!("{}.md", draft.subject.id().unwrap_or("strategy"));
    html! {
        div role="alert" { (ui::callout(Tone::Attention, &notice)) }
        h2 { (strings::saved_version()) }
        div #saved { (ui::output(&saved.content)) }
        h2 { (strings::your_changes()) }
        (review::edit(&file, &saved.content, draft.content))
    }
}

/// Renders the dialog that creates a document.
pub(super) fn new_dialog() -> Markup {
    let body = html! {
        form.stack method="post" action="/documents" {
            (ui::line_field("title", strings::title(), "", true))
            (ui::text_field("text", strings::text(), "", false))
            (ui::line_field("name", strings::id(), "", false))
            p.muted.small { (strings::id_hint()) }
            div.actions.end { button.primary name="do" value="create" { (strings::create()) } }
        }
    };
    ui::dialog("new-document", strings::new(), &body)
}

/// Creates a document, unless its id is taken.
pub(super) async fn create(visit: &Visit<'_>, form: &Form) -> Result<Outcome, ApiError> {
    let given = form.optional("name").map(|name| name.trim().to_owned());
    let id = given.unwrap_or_else(|| id_from(form.get("title")));
    match Saved::load(visit, Subject::Document(&id)).await {
        // The form may have been submitted twice.
        Ok(there) if there.content != form.get("text") => {
            let text = strings::id_taken(ui::isolated(&id), ui::isolated(&there.title));
            Err(ApiError::new(ErrorCode::Conflict, text))
        }
        Err(error) if error.code != ErrorCode::NotFound => Err(error),
        Ok(_) | Err(_) => save(visit, form, &id).await,
    }
}

/// Derives an id from the first words of a title. A title in another script gets a hash.
fn id_from(title: &str) -> String {
    let words = title.split(|character: char| !character.is_ascii_alphanumeric());
    let words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();
    let start = format!("{:.40}", words.join("-").to_ascii_lowercase());
    let start = start.trim_end_matches('-');
    match (start, title.is_ascii()) {
        ("", _) => format!("doc-{:.8}", crate::layout::version(title)),
        (_, false) => format!("{start}-{:.8}", crate::layout::version(title)),
        (_, true) => start.to_owned(),
    }
}

/// Saves a document.
pub(super) async fn save(visit: &Visit<'_>, form: &Form, id: &str) -> Result<Outcome, ApiError> {
    let input = SyncGlobalDocInput {
        doc_id: id.to_owned(),
        title: form.get("title").trim().to_owned(),
        content: form.get("text").to_owned(),
        expected_updated_at: form.optional("read_at"),
    };
    let subject = Subject::Document(id);
    if is_saved(visit.call::<SyncGlobalDoc>(form.request_id("save"), &input).await)? {
        return Ok(Outcome::Redirect(subject.link(&[])));
    }
    conflict(visit, subject, &input.title, &input.content).await
}

/// Saves the strategy.
pub(super) async fn save_strategy(visit: &Visit<'_>, form: &Form) -> Result<Outcome, ApiError> {
    let input = UpdateGlobalStrategyInput {
        content: form.get("text").to_owned(),
        expected_updated_at: form.optional("read_at"),
    };
    let now = Saved::load(visit, Subject::Strategy).await?;
    // Two people may create the first revision at once, or one may submit it twice.
    let is_first = input.expected_updated_at.is_none();
    let is_taken = is_first && !now.at.is_empty() && now.content != input.content;
    let request = form.request_id("strategy");
    if !is_taken && is_saved(visit.call::<UpdateGlobalStrategy>(request, &input).await)? {
        return Ok(Outcome::Redirect(Subject::Strategy.link(&[])));
    }
    conflict(visit, Subject::Strategy, &now.title, &input.content).await
}

/// Returns the editor with the person's text, based on the revision that is saved by now.
async fn conflict(
    visit: &Visit<'_>,
    subject: Subject<'_>,
    title: &str,
    content: &str,
) -> Result<Outcome, ApiError> {
    let saved = Saved::load(visit, subject).await?;
    let draft = Draft { subject, title, content, read_at: &saved.at };
    Ok(Outcome::Page(Box::new(view(visit, &draft, Some(&saved)))))
}

/// Returns whether a save succeeded; `false` on a conflict.
fn is_saved<T>(saved: Result<T, ApiError>) -> Result<bool, ApiError> {
    match saved {
        Ok(_) => Ok(true),
        Err(error) if error.code == ErrorCode::Conflict => Ok(false),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn id_is_derived_from_the_title() {
        assert_eq!(id_from(" Rounding: half up! "), "rounding-half-up");
        assert_eq!(id_from(&"a ".repeat(100)).len(), 39);
        assert!(id_from("发布计划").starts_with("doc-"));
        assert_ne!(id_from("API 设计"), id_from("API 测试"));
    }
}
