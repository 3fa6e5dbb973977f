//! The index of this machine's sessions: one entry for each title, and one for each message with
//! its commands. The output of tools is not indexed, and stored secrets are redacted. Of a task's
//! prompt, only the heading is indexed.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use nexus_agents::sessions::{Bookmark, Sessions};
use nexus_contract::ApiError;
use nexus_contract::agents::{AgentKind, Role, SessionMessage};
use nexus_contract::search::{Hit, Kind};
use nexus_node_format::time;
use nexus_rt::secrets::{Redactor, redact};
use nexus_rt::{Jobs, boxed};
use nexus_vendors::sessions::files::SessionFile;
use nexus_vendors::sessions::text::task_heading;

use crate::index::{Batch, Cursors, Entry, Error};
use crate::query::Query;
use crate::ranking::Ranking;
use crate::snippet::{heading, snippet};
use crate::updater::{Change, Content, Searchable, Updater};
use crate::{FOLDER, Matches};

/// Maximum number of unreadable sessions that an answer names.
const UNREADABLE_MAX: usize = 10;

/// Decides by agent and folder whether a caller may see a session.
pub type Scope = Arc<dyn Fn(AgentKind, &str) -> bool + Send + Sync>;

/// The current file of each session, by `AGENT:ID`.
type Files = BTreeMap<String, SessionFile>;

/// Searches this machine's sessions.
#[derive(Debug)]
pub struct SessionIndex(Arc<Updater<SessionFiles>>);

impl SessionIndex {
    /// Creates the index of a data folder, without touching any file.
    #[must_use]
    pub fn new(sessions: &Arc<Sessions>, data: &Path, jobs: &Jobs) -> Self {
        let folder = data.join(FOLDER).join("sessions");
        Self(Updater::new(SessionFiles(Arc::clone(sessions)), folder, jobs))
    }

    /// Returns the best `limit` sessions in a scope; without a scope, of all sessions. It waits at
    /// most `wait` for the index to catch up. `now` is in milliseconds since 1970.
    ///
    /// # Errors
    /// If the index cannot be built.
    #[boxed]
    pub async fn search(
        &self,
        words: &str,
        limit: usize,
        scope: Option<Scope>,
        now: u64,
        wait: Duration,
    ) -> Result<Matches, ApiError> {
        let Some(query) = Query::parse(words) else { return Ok(Matches::default()) };
        let search = move |files: &SessionFiles, index: Searchable<SessionFiles>| {
            files.search(index, &query, limit, scope.as_ref(), now)
        };
        self.0.search(wait, search).await
    }
}

/// The session files as the content of an index.
struct SessionFiles(Arc<Sessions>);

impl SessionFiles {
    fn list(&self) -> Files {
        let key = |file: &SessionFile| format!("{}:{}", file.agent().id(), file.id);
        self.0.files(None).into_iter().map(|file| (key(&file), file)).collect()
    }

    fn search(
        &self,
        index: Searchable<Self>,
        query: &Query,
        limit: usize,
        scope: Option<&Scope>,
        now: u64,
    ) -> Result<Matches, Error> {
        let is_complete = index.listing.is_some();
        let snapshot = index.snapshot;
        let files = index.listing.unwrap_or_else(|| self.list());
        let labels = self.0.labels();
        let ranking = Ranking { kind: None, now, uses_rarity: scope.is_none() };
        let mut matches = Matches::find(query, |query| {
            let mut hits = Vec::new();
            for found in ranking.find(&snapshot.searcher, query, &[])? {
                if hits.len() >= limit {
                    break;
                }
                let found = found?;
                let session = files.get(&found.id).zip(snapshot.cursors.get(&found.id));
                let Some((file, bookmark)) = session else { continue };
                // An index that is behind may have text that a rewrite removed, and new lines may
                // name another folder.
                let is_shown = match scope {
                    Some(covers) => {
                        bookmark.is_current(file)
                            && covers(file.agent(), &labels.folder(file, bookmark))
                    }
                    None => bookmark.is_current(file) || bookmark.has_grown(file),
                };
                if is_shown {
                    // A secret may have been stored after the session was indexed.
                    hits.push(Hit {
                        kind: Kind::Session,
                        decision: false,
                        title: heading(query, &redact(&labels.title(file, bookmark))),
                        snippet: snippet(query, &redact(&found.text)),
                        id: found.id,
                        place: found.place,
                        author: None,
                        machine: None,
                        at: time::text(file.modified_millis()),
                        score: found.score,
                    });
                }
            }
            Ok(hits)
        })?;
        if is_complete {
            let visible =
                |agent: AgentKind, folder: &str| scope.is_none_or(|covers| covers(agent, folder));
            let is_missing =
                |key: &str| snapshot.cursors.get(key).is_none_or(|it| it.lacks_history);
            let missing = files.iter().filter(|(key, _)| is_missing(key.as_str()));
            let named = missing.filter_map(|(_, file)| labels.unreadable(file, &visible));
            matches.unreadable = named.take(UNREADABLE_MAX).collect();
        }
        Ok(matches)
    }
}

impl Content for SessionFiles {
    type Cursor = Bookmark;
    type Listing = Files;

    fn changes(&self, cursors: &Cursors<Bookmark>) -> Result<(Files, Vec<Change>), Error> {
        let files = self.list();
        let mut changed: Vec<_> = files
            .iter()
            .filter(|(key, file)| !cursors.get(key.as_str()).is_some_and(|it| it.is_current(file)))
            .collect();
        changed.sort_by_key(|(_, file)| Reverse(file.modified));
        let gone = cursors.keys().filter(|key| !files.contains_key(key.as_str()));
        let changed = changed.into_iter().map(|(key, file)| (key.clone(), file.size));
        let changes = gone.map(|key| (key.clone(), 0)).chain(changed).collect();
        Ok((files, changes))
    }

    fn index(
        &self,
        files: &Files,
        key: &str,
        bookmark: Option<&Bookmark>,
        batch: &mut Batch,
    ) -> Result<Option<Bookmark>, Error> {
        // The second key of the entries that can still change: the title and the last message.
        let open_key = format!("{key}/open");
        let file = files.get(key);
        let unread = file.and_then(|file| self.0.unread(file, bookmark));
        if bookmark.is_some() {
            let resumes =
                unread.as_ref().is_some_and(|it| it.resumes_at.is_some() && !it.is_hidden());
            batch.delete(if resumes { open_key.as_str() } else { key })?;
        }
        let Some((file, mut unread)) = file.zip(unread) else { return Ok(None) };
        // The index also stores the bookmark.
        unread.bookmark.title = redact(&unread.bookmark.title);
        if unread.is_hidden() {
            return Ok(Some(unread.bookmark));
        }
        let open_keys = [key, open_key.as_str()];
        let closed_keys = [key];
        let at = file.modified_millis();
        let empty = Entry { kind: Kind::Session, id: key, place: None, titles: &[], text: "", at };
        let mut added =
            batch.add(&open_keys, Entry { titles: &[unread.bookmark.title.as_str()], ..empty });
        let mut redactor = Redactor::new(Vec::new());
        let read = unread.read(|place, message, is_last| {
            if added.is_ok() {
                let keys = if is_last { open_keys.as_slice() } else { closed_keys.as_slice() };
                let bytes = redactor.push(text_with_steps(&message).as_bytes(), true);
                let text = String::from_utf8_lossy(&bytes);
                added = batch.add(keys, Entry { place: Some(place.into()), text: &text, ..empty });
            }
        });
        added?;
        if read.is_err() {
            batch.delete(key)?;
            return Ok(None);
        }
        Ok(Some(unread.bookmark))
    }
}

fn text_with_steps(message: &SessionMessage) -> String {
    if let Some(heading) = task_heading(&message.text)
        && message.role == Role::User
    {
        return heading.to_owned();
    }
    let mut text = message.plain_text();
    for step in &message.steps {
        text.push('\n');
        text.push_str(step);
    }
    text
}
