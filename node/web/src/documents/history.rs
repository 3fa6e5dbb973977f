//! The revisions of a document or the strategy, and the changes of each.

use maud::{Markup, html};
use nexus_contract::{ApiError, ErrorCode};
use nexus_node_core::caller::display_name;
use nexus_node_format::time;
use nexus_node_tools::content::documents::earlier_revisions;

use super::{Saved, Subject};
use crate::strings::chat::documents as strings;
use crate::ui::{self, Tone, lucide};
use crate::visit::Visit;
use crate::{markdown, review};

/// The revisions of a text, newest first.
#[derive(Debug)]
pub(super) struct History<'a> {
    subject: Subject<'a>,
    revisions: Vec<Revision>,
}

#[derive(Debug)]
struct Revision {
    /// The time of the write, which identifies the revision.
    at: String,
    by: String,
    /// The text, if it is still kept.
    text: Option<String>,
}

impl<'a> History<'a> {
    /// Loads the revisions up to the saved one.
    pub(super) fn load(
        visit: &Visit<'_>,
        subject: Subject<'a>,
        saved: &Saved,
    ) -> Result<Self, ApiError> {
        let Some(saved_at) = time::millis(&saved.at) else {
            return Ok(Self { subject, revisions: Vec::new() });
        };
        let text = Some(saved.content.clone());
        let mut revisions = vec![Revision { at: saved.at.clone(), by: saved.by.clone(), text }];
        let earlier = earlier_revisions(&visit.node().context, subject.id())?.into_iter();
        revisions.extend(earlier.filter(|it| it.at < saved_at).map(|it| Revision {
            at: time::text(it.at),
            by: it.by,
            text: it.text,
        }));
        Ok(Self { subject, revisions })
    }

    /// Returns the text of the revision that was written at `at`.
    pub(super) fn text(&self, at: &str) -> Result<&str, ApiError> {
        let found = self.revisions.iter().find(|revision| revision.at == at);
        found.and_then(|revision| revision.text.as_deref()).ok_or_else(not_kept)
    }

    /// Renders the list of revisions.
    pub(super) fn list(&self, visit: &Visit<'_>) -> Markup {
        let current = visit.address.get("revision");
        html! {
            @if !self.revisions.is_empty() {
                aside #history.document-history {
                    h2 { (ui::icon(lucide::LuHistory)) (strings::history()) }
                    ul {
                        @for Revision { at, by, text } in &self.revisions {
                            li {
                                (ui::avatar(by, &display_name(&visit.node().context, by)))
                                span.truncate { (visit.name_of(by)) }
                                @if text.is_some() {
                                    @let url = self.subject.link(&[("revision", at.as_str())]);
                                    @let is_current = current == Some(at.as_str());
                                    a.document-revision href=(url)
                                        aria-current=[is_current.then_some("true")]
                                        { (ui::time(at)) }
                                } @else {
                                    span title=(strings::not_kept()) { (ui::time(at)) }
                                }
                            }
                        }
                    }
                    @if let Some(id) = self.subject.id() {
                        p.muted { (strings::known_as(ui::isolated(id))) }
                    }
                }
            }
        }
    }

    /// Renders the changes of the revision that was written at `at`, or its text if the one before
    /// it is not kept.
    pub(super) fn changes(&self, visit: &Visit<'_>, at: &str) -> Result<Markup, ApiError> {
        let text = self.text(at)?;
        let mut older = self.revisions.iter().skip_while(|revision| revision.at != at);
        let by = older.next().ok_or_else(not_kept)?.by.as_str();
        let before = older.next().and_then(|revision| revision.text.as_deref());
        let newest = self.revisions.first().ok_or_else(not_kept)?.at.as_str();
        let is_current = newest == at;
        let action = self.subject.action();
        let restore = self.subject.link(&[("edit", action), ("revision", at), ("read_at", newest)]);
        let notice = html! {
            div.actions {
                span { (strings::revision()) " " (visit.name_of(by)) " " (ui::time(at)) }
                a.button.small.push href=(self.subject.link(&[])) { (strings::show_current()) }
                @if !is_current { a.button.small href=(restore) { (strings::restore_revision()) } }
            }
        };
        let file = format!("{}.md", self.subject.id().unwrap_or("strategy"));
        Ok(html! {
            div.stack {
                (ui::callout(Tone::Neutral, &notice))
                @if let Some(before) = before { (review::edit(&file, before, text)) }
                @else { (markdown::document(text)) }
            }
        })
    }
}

fn not_kept() -> ApiError {
    ApiError::new(ErrorCode::NotFound, strings::not_kept())
}
