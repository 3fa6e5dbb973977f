//! The index of the replicated state: tasks, chat, documents and projects. Direct messages are
//! private, and are never read here.
//!
//! An update compares a revision of every source with the indexed one. So it needs no log, and
//! snapshots, restores, pruning and deletions are changes like any other. The index stores no
//! texts: each hit is read from the current state, so deleted content is never shown.

mod items;
mod task_blocks;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use items::Item;
pub use items::{TextKind, Translate, untranslated};
use nexus_contract::ApiError;
use nexus_contract::search::{Hit, Kind, STRATEGY_ID};
use nexus_domain::command::{Category, Room};
use nexus_domain::tokens::Scope;
use nexus_domain::{
    Fault, Read, chat, cluster, digest, documents, meetings, projects, rooms, tasks,
};
use nexus_node_core::{Context, errors};
use nexus_node_format::time;
use nexus_raft::{Cluster, View};
use nexus_rt::boxed;
use task_blocks::TaskBlocks;

use crate::index::{Batch, Cursors, Entry, Error, differences, hash};
use crate::query::Query;
use crate::ranking::Ranking;
use crate::snippet::{heading, snippet};
use crate::updater::{Change, Content, Searchable, Updater};
use crate::{FOLDER, Matches};

/// The number of consecutive messages that form one source. A new message indexes its block again.
const BLOCK_MESSAGES: u64 = 256;

/// The revision of each source. A key is `KIND/ID`, `chat/ROOM/BLOCK` for messages, or
/// `task/all/BLOCK`.
type Revisions = Cursors<u64>;

/// The kinds of content that a search returns, and their language.
#[derive(Debug, Clone)]
pub struct Filter {
    /// The only kind to find.
    pub kind: Option<Kind>,
    /// The kinds that the caller may not read.
    pub hidden: &'static [Kind],
    /// The tasks, rooms and meetings that an agent token sees.
    pub scope: Option<Scope>,
    /// The translation of the hits. The index has the stored texts.
    pub translate: Translate,
}

/// Searches the tasks, chat, documents and projects.
#[derive(Debug)]
pub struct StateIndex(Arc<Updater<State>>);

impl StateIndex {
    /// Creates the index of a node, without touching any file.
    #[must_use]
    pub fn new(context: &Context) -> Self {
        let cluster = context.cluster.clone();
        let state = State { cluster, listed: Mutex::default(), tasks: Mutex::default() };
        Self(Updater::new(state, context.data.join(FOLDER).join("state"), &context.jobs))
    }

    /// Returns the best `limit` hits in the local state. It waits at most `wait` for the index to
    /// catch up. `now` is in milliseconds since 1970. With the id of a `room` or meeting, it finds
    /// only the messages there.
    ///
    /// # Errors
    /// If the state cannot be read, or the index cannot be built.
    #[boxed]
    pub async fn search(
        &self,
        words: &str,
        room: Option<&str>,
        limit: usize,
        filter: Filter,
        now: u64,
        wait: Duration,
    ) -> Result<Matches, ApiError> {
        let Some(query) = Query::parse(words) else { return Ok(Matches::default()) };
        let Filter { kind, hidden, .. } = filter;
        let ranking = Ranking { kind, now, uses_rarity: hidden.is_empty() };
        let keys: Vec<String> = room.into_iter().map(room_key).collect();
        let search = move |state: &State, index: Searchable<State>| {
            Matches::find(&query, |query| {
                state.search(&index, query, &keys, limit, ranking, &filter)
            })
        };
        self.0.search(wait, search).await
    }
}

/// The replicated state as the content of an index.
struct State {
    cluster: Cluster,
    /// The state's digest at the last listing, and the hash of that listing.
    listed: Mutex<Option<([u8; 32], u64)>>,
    tasks: Mutex<TaskBlocks>,
}

impl State {
    /// Runs one short read, because a view expires.
    fn read<T>(&self, query: impl FnOnce(&View<'_>) -> Result<T, Fault>) -> Result<T, Error> {
        Ok(self.cluster.read_local(query).map_err(errors::read_failed)?)
    }

    fn search(
        &self,
        index: &Searchable<Self>,
        query: &Query,
        keys: &[String],
        limit: usize,
        ranking: Ranking,
        filter: &Filter,
    ) -> Result<Vec<Hit>, Error> {
        let Filter { hidden, translate, .. } = *filter;
        let mut hits = Vec::new();
        for found in ranking.find(&index.snapshot.searcher, query, keys)? {
            if hits.len() >= limit {
                break;
            }
            let found = found?;
            if hidden.contains(&found.kind) {
                continue;
            }
            if let Some(scope) = &filter.scope
                && !self.read(|view| items::is_visible(view, scope, found.kind, &found.id))?
            {
                continue;
            }
            let item =
                self.read(|view| items::load(view, found.kind, &found.id, found.place, translate))?;
            let decision = found.kind == Kind::Decision;
            hits.extend(item.map(|item| Hit {
                kind: if decision { Kind::Chat } else { found.kind },
                decision,
                id: found.id,
                place: found.place,
                title: heading(query, &item.title),
                snippet: snippet(query, &item.text),
                author: item.author,
                machine: None,
                at: time::text(item.at),
                score: found.score,
            }));
        }
        Ok(hits)
    }

    fn list(&self) -> Result<Revisions, Error> {
        let mut revisions = Revisions::new();
        self.list_tasks(&mut revisions)?;
        self.read(|view| list_documents(view, &mut revisions))?;
        self.read(|view| list_projects(view, &mut revisions))?;
        self.read(|view| list_chat(view, &mut revisions))?;
        Ok(revisions)
    }

    fn list_tasks(&self, revisions: &mut Revisions) -> Result<(), Error> {
        let mut blocks = nexus_rt::lock(&self.tasks);
        let outdated = self.read(|view| blocks.begin(view))?;
        for &id in &outdated.tasks {
            if let Some(task) = self.read(|view| tasks::task(view, id))? {
                blocks.record(&task);
            }
        }
        for (block, revision) in blocks.finish(&outdated) {
            revisions.insert(key(Kind::Task, format!("all/{block}")), *revision);
        }
        Ok(())
    }

    /// Adds a task, a meeting, a document or a project, if it exists.
    fn add_item(&self, key: &str, kind: Kind, id: &str, batch: &mut Batch) -> Result<(), Error> {
        let item = self.read(|view| items::load(view, kind, id, None, untranslated))?;
        let Some(Item { title, text, at, .. }) = item else { return Ok(()) };
        // The id of a meeting is a time and a part of its topic.
        let titles = [title.as_str(), if kind == Kind::Chat { "" } else { id }];
        batch.add(&[key], Entry { kind, id, place: None, titles: &titles, text: &text, at })?;
        Ok(())
    }

    /// Adds the messages of one block. A decision is also found by its meeting's topic or question.
    fn add_messages(
        &self,
        key: &str,
        id: &str,
        block: u64,
        batch: &mut Batch,
    ) -> Result<(), Error> {
        let room = items::room(id);
        let of_room = room_key(id);
        let end = (block + 1) * BLOCK_MESSAGES;
        let meeting = self.read(|view| items::load(view, Kind::Chat, id, None, untranslated))?;
        let agenda = self.read(|view| meetings::meeting(view, id))?.and_then(|it| it.agenda);
        let question = agenda.map(|agenda| agenda.question).unwrap_or_default();
        let topic = [meeting.as_ref().map_or("", |meeting| meeting.title.as_str()), &question];
        let mut after = end - BLOCK_MESSAGES;
        while after < end {
            let count = usize::try_from(end - after).unwrap_or(usize::MAX);
            let page = self.read(|view| chat::after(view, &room, after, count))?;
            after = page.last().map_or(end, |message| message.id);
            for message in page.iter().filter(|message| message.id <= end) {
                let place = Some(message.id);
                let text = message.text.as_str();
                let at = message.at;
                let mut entry = Entry { kind: Kind::Chat, id, place, titles: &[], text, at };
                if message.category == Category::Decision {
                    entry.kind = Kind::Decision;
                    entry.titles = topic.as_slice();
                }
                batch.add(&[key, of_room.as_str()], entry)?;
            }
        }
        Ok(())
    }
}

impl Content for State {
    type Cursor = u64;
    /// Empty if nothing has changed.
    type Listing = Revisions;

    fn changes(&self, indexed: &Revisions) -> Result<(Revisions, Vec<Change>), Error> {
        let digest = self.read(|view| Ok(digest::read(view)?.content))?;
        if *nexus_rt::lock(&self.listed) == Some((digest, hash(indexed))) {
            return Ok((Revisions::new(), Vec::new()));
        }
        let current = self.list()?;
        *nexus_rt::lock(&self.listed) = Some((digest, hash(&current)));
        let (gone, changed) = differences(indexed, &current);
        let work = |key: &str| if key.matches('/').count() > 1 { BLOCK_MESSAGES } else { 1 };
        // In reverse order, the many messages come last.
        let keys = gone.into_iter().chain(changed.into_iter().rev().map(|(key, _)| key));
        let changes = keys.map(|key| (key.clone(), work(key))).collect();
        Ok((current, changes))
    }

    fn index(
        &self,
        current: &Revisions,
        key: &str,
        indexed: Option<&u64>,
        batch: &mut Batch,
    ) -> Result<Option<u64>, Error> {
        if indexed.is_some() {
            batch.delete(key)?;
        }
        // The content may be newer than this revision. The next update then indexes it again.
        let Some(revision) = current.get(key) else { return Ok(None) };
        let mut parts = key.split('/');
        let kind = parts.next().and_then(|kind| kind.parse::<Kind>().ok());
        let Some((kind, id)) = kind.zip(parts.next()) else { return Ok(None) };
        match parts.next().and_then(|block| block.parse().ok()) {
            Some(block) if kind == Kind::Task => {
                for task in task_blocks::ids(block) {
                    self.add_item(key, kind, &task.to_string(), batch)?;
                }
            }
            Some(block) => self.add_messages(key, id, block, batch)?,
            None => self.add_item(key, kind, id, batch)?,
        }
        Ok(Some(*revision))
    }
}

fn key(kind: Kind, id: impl std::fmt::Display) -> String {
    format!("{}/{id}", kind.as_str())
}

/// Returns the key that all messages of a room or meeting have.
fn room_key(id: &str) -> String {
    format!("room/{id}")
}

fn list_documents(state: &dyn Read, revisions: &mut Revisions) -> Result<(), Fault> {
    if let Some(strategy) = documents::strategy(state)? {
        revisions.insert(
            key(Kind::Document, STRATEGY_ID),
            hash(&(strategy.updated_at, &strategy.updated_by)),
        );
    }
    let mut before = None;
    loop {
        let page = documents::list(state, before, usize::MAX)?;
        let Some(last) = page.last() else { return Ok(()) };
        before = Some(last.order);
        for document in page {
            let revision = hash(&(document.order, document.updated_at));
            revisions.insert(key(Kind::Document, &document.id), revision);
        }
    }
}

fn list_projects(state: &dyn Read, revisions: &mut Revisions) -> Result<(), Fault> {
    for id in projects::ids(state) {
        let Some(project) = projects::project(state, &id?)? else { continue };
        let manifest = &project.manifest;
        let texts = (&manifest.name, &manifest.description, &manifest.tech_stack);
        let revision = hash(&(project.updated_at, project.docs.number, texts));
        revisions.insert(key(Kind::Project, &manifest.id), revision);
    }
    Ok(())
}

/// Lists the meetings, and the blocks of all messages.
fn list_chat(state: &dyn Read, revisions: &mut Revisions) -> Result<(), Fault> {
    // A restore makes a new cluster, in which a message's number may have another text.
    let history = hash(&cluster::info(state)?.map(|info| info.cluster));
    list_messages(state, &Room::Global, history, revisions)?;
    for meeting in meetings::rows(state) {
        let meeting = meeting?;
        let revision = hash(&(&meeting.topic, &meeting.summary, meeting.ended_at));
        revisions.insert(key(Kind::Chat, &meeting.id), revision);
        // A new room may have the name of a deleted one.
        list_messages(state, &meeting.room(), hash(&(history, meeting.started)), revisions)?;
    }
    Ok(())
}

/// Lists the blocks of a room without reading them. Within one `history` of the room, messages
/// never change, so their range identifies a block's content.
fn list_messages(
    state: &dyn Read,
    room: &Room,
    history: u64,
    revisions: &mut Revisions,
) -> Result<(), Fault> {
    let newest = chat::last_id(state, room)?;
    let mut after = newest.saturating_sub(chat::count(state, room)?);
    while after < newest {
        let block = after / BLOCK_MESSAGES;
        let last = newest.min((block + 1) * BLOCK_MESSAGES);
        let id = format!("{}/{block}", rooms::id_of(room));
        revisions.insert(key(Kind::Chat, id), hash(&(after, last, history)));
        after = last;
    }
    Ok(())
}
