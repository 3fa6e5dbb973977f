//! The editor for documents and the strategy. A save is merged with what others have saved since
//! the edit began. If the edits overlap, or the document was deleted, only a button that says so
//! saves.

use maud::{Markup, html};
use nexus_contract::documents::{
    SyncGlobalDoc, SyncGlobalDocInput, UpdateGlobalStrategy, UpdateGlobalStrategyInput,
};
use nexus_contract::{ApiError, ErrorCode};

use super::history::History;
use super::merge::{self, Merged};
use super::{Saved, Subject};
use crate::address::Form;
use crate::pages::Outcome;
use crate::review;
use crate::strings::chat::documents as strings;
use crate::strings::{layout, ui as words};
use crate::ui::{self, Tone};
use crate::view::View;
use crate::visit::Visit;

/// The number of attempts to save while others keep saving between the merge and the write.
const ATTEMPTS_MAX: usize = 3;
/// The value of the button that saves the text of a deleted document.
const DELETED: &str = "deleted";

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
    /// The title of that revision, which the history does not keep.
    pub(super) before_title: &'a str,
}

/// A draft that is merged with the saved revision.
#[derive(Debug)]
struct Change {
    saved: Saved,
    title: Merged,
    content: Merged,
}

impl Change {
    async fn load(visit: &Visit<'_>, draft: &Draft<'_>) -> Result<Self, ApiError> {
        let saved = Saved::load_for_editor(visit, draft.subject).await?;
        if saved.at.is_empty() && !draft.read_at.is_empty() {
            let own = |text: &str| Merged { text: text.to_owned(), overwrites: true };
            return Ok(Self { saved, title: own(draft.title), content: own(draft.content) });
        }

        let title = merge::title(draft.before_title, draft.title, &saved.title);
        let own = draft.content.to_owned();
        if saved.at == draft.read_at {
            let title = Merged { overwrites: false, ..title };
            return Ok(Self { saved, title, content: Merged { text: own, overwrites: false } });
        }

        let base = History::new(draft.subject, &saved).text(visit, draft.read_at).ok();
        let other = saved.content.clone();
        let work = move || merge::lines(base.as_deref(), &own, &other);
        let content = visit.node().context.jobs.blocking("merge edits", work).await;
        let content = content.map_err(ApiError::internal)?;
        Ok(Self { saved, title, content })
    }

    fn overwrites(&self) -> bool {
        self.title.overwrites || self.content.overwrites
    }

    /// Returns whether the document has been deleted during the edit.
    fn is_deleted(&self) -> bool {
        self.overwrites() && self.saved.at.is_empty()
    }

    /// Returns the value of the button that saves in spite of this conflict.
    fn confirmation(&self) -> &str {
        if self.is_deleted() { DELETED } else { &self.saved.at }
    }

    /// Returns whether the saved revision has the edit already, as after a repeated request.
    fn is_saved(&self) -> bool {
        self.title.text == self.saved.title && self.content.text == self.saved.content
    }
}

/// Renders the editor at the start of an edit.
pub(super) fn view(visit: &Visit<'_>, draft: &Draft<'_>) -> View {
    render(visit, draft, None)
}

/// Renders the editor. `change` is given in the response to a form that saved nothing.
fn render(visit: &Visit<'_>, draft: &Draft<'_>, change: Option<&Change>) -> View {
    let subject = draft.subject;
    let action = draft.subject.action();
    let conflict = change.filter(|change| change.overwrites());
    let body = html! {
        form #editor.stack.document-editor method="post" action=(subject.link(&[("edit", action)]))
            data-kept[change.is_some()] {
            @if subject.id().is_some() {
                (ui::line_field("title", strings::title(), draft.title, true))
                (ui::hidden("before_title", draft.before_title))
            }
            (ui::text_field("text", strings::text(), draft.content, false))
            (ui::hidden("read_at", draft.read_at))
            (ui::hidden("do", action))
            // This part stays in view, however long the text is.
            div.stack.document-footer data-conflicts {
                @if let Some(change) = conflict { (conflict_notice(visit, subject, change)) }
                div #editor-actions.actions.end {
                    a.button href=(subject.link(&[])) { (words::cancel()) }
                    button #save.primary { (words::save()) }
                    @if let Some(change) = conflict {
                        button #overwrite.danger name="overwrite" value=(change.confirmation()) {
                            @if change.is_deleted() { (strings::save_as_new()) }
                            @else { (strings::overwrite()) }
                        }
                    }
                }
            }
        }
    };
    let body = html! { div.document { (body) } };
    let title = change.map_or(draft.title, |change| &change.title.text);
    View::new(title, body).parent(layout::docs(), "/documents").full_width()
}

/// Renders who has saved meanwhile, and what overwriting would change.
fn conflict_notice(visit: &Visit<'_>, subject: Subject<'_>, change: &Change) -> Markup {
    if change.is_deleted() {
        let notice = html! { p { b { (strings::deleted()) } } };
        return html! { div #conflict role="alert" { (ui::callout(Tone::Attention, &notice)) } };
    }

    let Change { saved, title, content } = change;
    let notice = html! {
        p { b { (strings::conflict()) } }
        p { (strings::revision()) " " (visit.name_of(&saved.by)) " " (ui::time(&saved.at)) }
        p { (strings::conflict_hint()) }
    };
    let file = format!("{}.md", subject.id().unwrap_or("strategy"));
    html! {
        div #conflict.stack {
            div role="alert" { (ui::callout(Tone::Attention, &notice)) }
            details.fold open {
                summary { (strings::overwritten()) }
                div.document-conflict tabindex="0" role="group"
                    aria-label=(strings::overwritten()) {
                    @if title.text != saved.title {
                        @let new = ui::isolated(&title.text);
                        p { (strings::renames(ui::isolated(&saved.title), new)) }
                    }
                    @if content.text != saved.content {
                        (review::edit(&file, &saved.content, &content.text))
                    }
                }
            }
        }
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
        Ok(_) | Err(_) => {
            let subject = Subject::Document(&id);
            let title = form.get("title").trim();
            write(visit, form, subject, title, form.get("text"), "").await?;
            Ok(Outcome::Redirect(subject.link(&[])))
        }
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

/// Saves a document or the strategy. With the field `check`, it only looks for a conflict.
pub(super) async fn save(
    visit: &Visit<'_>,
    form: &Form,
    subject: Subject<'_>,
) -> Result<Outcome, ApiError> {
    let draft = Draft {
        subject,
        title: form.get("title").trim(),
        content: form.get("text"),
        read_at: form.get("read_at"),
        before_title: form.get("before_title"),
    };
    let done = Outcome::Redirect(subject.link(&[]));

    let mut attempts = 1;
    loop {
        let change = Change::load(visit, &draft).await?;
        // The button names the revision that it showed, and overwrites no later one.
        let is_refused = change.overwrites() && form.get("overwrite") != change.confirmation();
        if is_refused || form.is_checked("check") {
            return Ok(Outcome::Page(Box::new(render(visit, &draft, Some(&change)))));
        }
        if change.is_saved() {
            return Ok(done);
        }

        let Change { saved, title, content } = &change;
        match write(visit, form, subject, &title.text, &content.text, &saved.at).await {
            Err(error) if error.code == ErrorCode::Conflict && attempts < ATTEMPTS_MAX => {
                attempts += 1;
            }
            written => return written.map(|()| done),
        }
    }
}

/// Replaces the revision that was written at `replaced`, which is empty for a new text.
async fn write(
    visit: &Visit<'_>,
    form: &Form,
    subject: Subject<'_>,
    title: &str,
    content: &str,
    replaced: &str,
) -> Result<(), ApiError> {
    // A merge with another revision is another command, which needs its own request id.
    let request = form.request_id(&crate::layout::version(replaced));
    let content = content.to_owned();
    let expected_updated_at = (!replaced.is_empty()).then(|| replaced.to_owned());
    if let Subject::Document(id) = subject {
        let doc_id = id.to_owned();
        let title = title.to_owned();
        let input = SyncGlobalDocInput { doc_id, title, content, expected_updated_at };
        visit.call::<SyncGlobalDoc>(request, &input).await?;
    } else {
        let input = UpdateGlobalStrategyInput { content, expected_updated_at };
        visit.call::<UpdateGlobalStrategy>(request, &input).await?;
    }
    Ok(())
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
