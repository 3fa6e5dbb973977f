//! The revisions of a document or the strategy, and the changes of each.

use maud::{Markup, html};
use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::documents::{self, history};
use nexus_node_core::caller::display_name;
use nexus_node_core::errors;
use nexus_node_format::time;

use super::{Saved, Subject};
use crate::strings::chat::documents as strings;
use crate::ui::{self, Tone, lucide};
use crate::visit::Visit;
use crate::{markdown, review};

/// The number of revisions that one page lists.
const LISTED_MAX: usize = 12;

/// The revisions of a text, up to the saved one.
#[derive(Debug)]
pub(super) struct History<'a> {
    subject: Subject<'a>,
    saved: &'a Saved,
}

#[derive(Debug)]
struct Revision {
    /// The time of the write, which identifies the revision.
    at: String,
    by: String,
    /// False if an earlier release has dropped the text.
    has_text: bool,
}

impl<'a> History<'a> {
    pub(super) fn new(subject: Subject<'a>, saved: &'a Saved) -> Self {
        Self { subject, saved }
    }

    /// Returns up to `count` revisions that were written before a time, newest first.
    fn before(&self, visit: &Visit<'_>, end: u64, count: usize) -> Result<Vec<Revision>, ApiError> {
        let Some(saved_at) = time::millis(&self.saved.at) else { return Ok(Vec::new()) };
        let mut found = Vec::new();
        if saved_at < end {
            let Saved { at, by, .. } = self.saved;
            found.push(Revision { at: at.clone(), by: by.clone(), has_text: true });
        }
        let earlier = visit.node().cluster.read_local(|view| {
            let all = history::before(view, self.subject.id(), end.min(saved_at))?;
            all.take(count).collect::<Result<Vec<_>, _>>()
        });
        for history::Revision { at, by, body, .. } in earlier.map_err(errors::read_failed)? {
            found.push(Revision { at: time::text(at), by, has_text: body.is_some() });
        }
        found.truncate(count);
        Ok(found)
    }

    /// Returns the text of the revision that was written at `at`.
    pub(super) fn text(&self, visit: &Visit<'_>, at: &str) -> Result<String, ApiError> {
        let millis = time::millis(at).ok_or_else(not_kept)?;
        if at == self.saved.at {
            return Ok(self.saved.content.clone());
        }
        let text = visit.node().cluster.read_local(|view| {
            let mut earlier = history::before(view, self.subject.id(), millis.saturating_add(1))?;
            let found = earlier.next().transpose()?.filter(|revision| revision.at == millis);
            found.and_then(|it| it.body).map(|body| documents::content(view, body)).transpose()
        });
        text.map_err(errors::read_failed)?.ok_or_else(not_kept)
    }

    /// Renders the list of revisions: the newest ones, or those before `?before=`.
    pub(super) fn list(&self, visit: &Visit<'_>) -> Result<Markup, ApiError> {
        let current = visit.address.get("revision");
        let before = visit.address.get("before");
        let end = before.and_then(time::millis).unwrap_or(u64::MAX);
        let mut revisions = self.before(visit, end, LISTED_MAX + 1)?;
        let has_more = revisions.len() > LISTED_MAX;
        revisions.truncate(LISTED_MAX);
        let page: Vec<_> = before.map(|before| ("before", before)).into_iter().collect();
        Ok(html! {
            @if let Some(last) = revisions.last() {
                aside #history.document-history {
                    h2 { (ui::icon(lucide::LuHistory)) (strings::history()) }
                    ul {
                        @for Revision { at, by, has_text } in &revisions {
                            li {
                                (ui::avatar(by, &display_name(&visit.node().context, by)))
                                span.truncate { (visit.name_of(by)) }
                                @if *has_text {
                                    @let revision = [("revision", at.as_str())];
                                    @let query = [&revision[..], &page[..]].concat();
                                    @let url = self.subject.link(&query);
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
                    @if has_more {
                        @let url = self.subject.link(&[("before", last.at.as_str())]);
                        a.button.small #older-revisions href=(url) { (strings::older_revisions()) }
                    }
                    @if let Some(id) = self.subject.id() {
                        p.muted { (strings::known_as(ui::isolated(id))) }
                    }
                }
            }
        })
    }

    /// Renders the changes of the revision that was written at `at`, or its text if the one before
    /// it is not kept.
    pub(super) fn changes(&self, visit: &Visit<'_>, at: &str) -> Result<Markup, ApiError> {
        let text = self.text(visit, at)?;
        let end = time::millis(at).unwrap_or_default().saturating_add(1);
        let revisions = self.before(visit, end, 2)?;
        let by = revisions.first().ok_or_else(not_kept)?.by.as_str();
        let before = revisions.get(1).and_then(|revision| self.text(visit, &revision.at).ok());
        let newest = self.saved.at.as_str();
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
                @if let Some(before) = before { (review::edit(&file, &before, &text)) }
                @else { (markdown::document(&text)) }
            }
        })
    }
}

fn not_kept() -> ApiError {
    ApiError::new(ErrorCode::NotFound, strings::not_kept())
}
