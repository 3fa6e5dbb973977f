//! The indexes of direct messages. Each person who searches has one, with only their own messages,
//! so neither hits nor scores can reveal those of others. Only the people of this machine's owner
//! have one.
//!
//! A source is one thread. Messages are added at its end, and deleted from its start.

use std::collections::BTreeMap;
use std::fs;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use nexus_contract::ApiError;
use nexus_contract::browsers::PERSON;
use nexus_contract::search::{Excerpt, Hit, Kind};
use nexus_domain::chat::CLUSTER;
use nexus_domain::mail::threads::{self, POINTERS, Stored};
use nexus_domain::ownership::owner_of_caller;
use nexus_domain::people::is_person;
use nexus_domain::{Fault, NodeId, Read, cluster, conversations, mail};
use nexus_node_core::{Context, errors};
use nexus_node_format::names::shown_name;
use nexus_node_format::time;
use nexus_raft::{Cluster, Hint, View};
use nexus_rt::boxed;
use serde::{Deserialize, Serialize};

use crate::index::{Batch, Cursors, Entry, Error, differences, hash};
use crate::query::Query;
use crate::ranking::Ranking;
use crate::snippet::snippet;
use crate::updater::{Change, Content, Searchable, Updater};
use crate::{FOLDER, Matches};

/// The key of all messages except the notifications of nexus, which repeat what other hits have.
const NO_NOTIFICATION: &str = "/written";
/// The number of messages that one read of the state loads.
const STEP: usize = 64;
/// The start of the folder name of each index.
const FOLDER_PREFIX: &str = "messages-";
/// The least time between two checks for outdated indexes.
const CLEAN_UP_INTERVAL: Duration = Duration::from_secs(2);

/// A search of a person's direct messages.
#[derive(Debug, Clone, Copy)]
pub struct MessageSearch<'a> {
    /// The person: `person:NAME`.
    pub person: &'a str,
    /// The other sides of the only conversations to search; empty for all but that with nexus.
    pub with: &'a [String],
    /// The words, as they were typed.
    pub words: &'a str,
    /// Maximum number of hits.
    pub limit: usize,
    /// Set while a person types: an unfinished index is not waited for.
    pub is_quick: bool,
}

/// Searches the direct messages of people.
#[derive(Debug)]
pub struct MailIndex {
    context: Context,
    /// The index of each person with messages who has searched on this machine, by its folder.
    indexes: Mutex<BTreeMap<String, Arc<Updater<Mail>>>>,
}

impl MailIndex {
    /// Creates the indexes of a node, without touching any file.
    #[must_use]
    pub fn new(context: &Context) -> Self {
        Self { context: context.clone(), indexes: Mutex::default() }
    }

    /// Returns the best hits in the local state. A hit's `id` is the other side, and its `place`
    /// the message. It waits at most `wait` for the index to catch up.
    ///
    /// # Errors
    /// If the state cannot be read, or the index cannot be built.
    #[boxed]
    pub async fn search(
        &self,
        request: &MessageSearch<'_>,
        wait: Duration,
    ) -> Result<Matches, ApiError> {
        let MessageSearch { person, with, words, limit, .. } = *request;
        let Some(query) = Query::parse(words) else { return Ok(Matches::default()) };
        let Some(updater) = self.updater(person)? else { return Ok(Matches::default()) };
        let keys = if with.is_empty() { vec![NO_NOTIFICATION.to_owned()] } else { with.to_vec() };
        let now = self.context.clock.wall_millis();
        let ranking = Ranking { kind: None, now, uses_rarity: true };

        let search = move |mail: &Mail, index: Searchable<Mail>| {
            let mut hits = Vec::new();
            for found in ranking.find(&index.snapshot.searcher, &query, &keys)? {
                if hits.len() >= limit {
                    break;
                }
                let found = found?;
                let id = found.place.unwrap_or_default();
                let hit = mail.read(|view| mail.hit(view, &query, &found.id, id))?;
                hits.extend(hit.map(|hit| Hit { score: found.score, ..hit }));
            }
            Ok(Matches { hits, ..Matches::default() })
        };
        updater.search(wait, search).await
    }

    /// Returns a person's index; `None` if they have neither messages nor an index.
    fn updater(&self, person: &str) -> Result<Option<Arc<Updater<Mail>>>, ApiError> {
        let Context { cluster, data, jobs, .. } = &self.context;
        let name = cluster.read_local(|view| folder_name(view, cluster.node(), person));
        let Some(name) = name.map_err(errors::read_failed)? else { return Ok(None) };
        let folder = data.join(FOLDER).join(&name);
        let first = cluster.read_local(|view| threads::of_person(view, person).next().transpose());
        if first.map_err(errors::read_failed)?.is_none() && !folder.exists() {
            return Ok(None);
        }
        let new = || Mail { cluster: cluster.clone(), person: person.to_owned() };
        let mut indexes = nexus_rt::lock(&self.indexes);
        let updater = indexes.entry(name).or_insert_with(|| Updater::new(new(), folder, jobs));
        Ok(Some(Arc::clone(updater)))
    }

    /// Deletes each index that has deleted messages, or those of another owner. Never returns.
    #[boxed]
    pub async fn clean_up(&self) {
        loop {
            let mut hints = self.context.cluster.background_hints();
            match self.delete_outdated().await {
                Ok(false) => {
                    let _any_change: Result<Hint, _> = hints.recv().await;
                }
                // An update that was under way may have written the folder again.
                Ok(true) => {}
                Err(error) => tracing::warn!(%error, "cannot delete an outdated search index"),
            }
            tokio::time::sleep(CLEAN_UP_INTERVAL).await;
        }
    }

    /// Returns whether there was an outdated index.
    async fn delete_outdated(&self) -> Result<bool, ApiError> {
        let Context { cluster, data, jobs, .. } = &self.context;
        let root = data.join(FOLDER);
        let entries = fs::read_dir(&root).into_iter().flatten().flatten();
        let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
        let mut outdated: Vec<_> = names.filter(|name| name.starts_with(FOLDER_PREFIX)).collect();
        if outdated.is_empty() {
            return Ok(false);
        }

        let current = cluster.read_local(|view| current_folders(view, cluster.node()));
        let current = current.map_err(errors::read_failed)?;
        outdated.retain(|name| !current.contains(name));
        for name in &outdated {
            nexus_rt::lock(&self.indexes).remove(name);
            let folder = root.join(name);
            let deleted = jobs.blocking("delete search index", move || fs::remove_dir_all(folder));
            deleted.await.map_err(ApiError::internal)?.map_err(ApiError::internal)?;
        }
        Ok(!outdated.is_empty())
    }
}

/// Returns the folder of a person's index, which changes with each deletion of their messages;
/// `None` if the person belongs to another owner than the machine.
fn folder_name(state: &dyn Read, node: NodeId, person: &str) -> Result<Option<String>, Fault> {
    if owner_of_caller(state, person)? != cluster::owner_of(state, node)? {
        return Ok(None);
    }
    let deletions = mail::deletions(state, person)?;
    Ok(Some(format!("{FOLDER_PREFIX}{:016x}", hash(&(person, deletions)))))
}

/// Returns the folders of the indexes that this machine may have.
fn current_folders(state: &dyn Read, node: NodeId) -> Result<Vec<String>, Fault> {
    let mut folders = Vec::new();
    let mut after = PERSON.to_owned();
    loop {
        let mut page = conversations::walk(state, &after, STEP)?;
        page.retain(|row| is_person(&row.id));
        for row in &page {
            folders.extend(folder_name(state, node, &row.id)?);
        }
        let Some(last) = page.pop() else { return Ok(folders) };
        after = last.id;
    }
}

/// The extent of a thread. Each commit writes those of all threads, so they have no field names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "[u64; 3]", into = "[u64; 3]")]
struct Extent {
    count: u64,
    newest: u64,
    /// The time of the newest message, which tells it from that of another history.
    at: u64,
}

impl From<[u64; 3]> for Extent {
    fn from([count, newest, at]: [u64; 3]) -> Self {
        Self { count, newest, at }
    }
}

impl From<Extent> for [u64; 3] {
    fn from(Extent { count, newest, at }: Extent) -> Self {
        [count, newest, at]
    }
}

/// A person's messages as the content of an index.
struct Mail {
    cluster: Cluster,
    person: String,
}

impl Mail {
    /// Runs one short read, because a view expires.
    fn read<T>(&self, query: impl FnOnce(&View<'_>) -> Result<T, Fault>) -> Result<T, Error> {
        Ok(self.cluster.read_local(query).map_err(errors::read_failed)?)
    }

    /// Describes a message; `None` if the person no longer has it.
    fn hit(
        &self,
        state: &dyn Read,
        query: &Query,
        with: &str,
        id: u64,
    ) -> Result<Option<Hit>, Fault> {
        let pair = (self.person.as_str(), with);
        let Some(thread) = threads::get(state, pair)? else { return Ok(None) };
        if !threads::has(state, pair, id)? {
            return Ok(None);
        }
        let Stored { envelope, text, .. } = threads::message(state, id)?;
        let name = shown_name(with, &thread.other.name).to_owned();
        Ok(Some(Hit {
            kind: Kind::Chat,
            decision: false,
            id: with.to_owned(),
            place: Some(id),
            title: Excerpt { text: name, matches: Vec::new() },
            snippet: snippet(query, &text.unwrap_or_default()),
            author: Some(shown_name(&envelope.from, &envelope.from_name).to_owned()),
            machine: None,
            at: time::text(envelope.at),
            score: 0.0,
        }))
    }

    /// Returns whether a thread has only grown since it was indexed.
    fn has_only_grown(
        &self,
        state: &dyn Read,
        with: &str,
        indexed: &Extent,
        current: &Extent,
    ) -> Result<bool, Fault> {
        let Some(grown) = current.count.checked_sub(indexed.count) else { return Ok(false) };
        let grown = usize::try_from(grown).unwrap_or(usize::MAX);
        let pair = (self.person.as_str(), with);
        let newest = threads::before(state, pair, current.newest + 1, grown.saturating_add(1))?;
        Ok(newest.get(grown) == Some(&indexed.newest)
            && mail::envelope(state, indexed.newest)?.is_some_and(|(_, it)| it.at == indexed.at))
    }
}

impl Content for Mail {
    type Cursor = Extent;
    type Listing = Cursors<Extent>;

    fn changes(&self, indexed: &Cursors<Extent>) -> Result<(Self::Listing, Vec<Change>), Error> {
        let current = self.read(|view| {
            let extent = |thread: threads::Thread| {
                let threads::Thread { count, newest, at, other, .. } = thread;
                (other.id, Extent { count, newest, at })
            };
            threads::of_person(view, &self.person).map(|it| it.map(extent)).collect()
        });
        let mut current: Cursors<Extent> = current?;
        current.remove(POINTERS);

        let (gone, changed) = differences(indexed, &current);
        let mut changes: Vec<Change> = gone.into_iter().map(|key| (key.clone(), 1)).collect();
        changes.extend(changed.into_iter().map(|(key, extent)| (key.clone(), extent.count)));
        // A long conversation must not keep the short ones waiting.
        changes.sort_by_key(|(_, work)| *work);
        Ok((current, changes))
    }

    fn index(
        &self,
        listing: &Self::Listing,
        with: &str,
        indexed: Option<&Extent>,
        batch: &mut Batch,
    ) -> Result<Option<Extent>, Error> {
        let current = listing.get(with);
        let mut after = 0;
        if let Some((indexed, current)) = indexed.zip(current)
            && self.read(|view| self.has_only_grown(view, with, indexed, current))?
        {
            after = indexed.newest;
        } else if indexed.is_some() {
            batch.delete(with)?;
        }
        let Some(current) = current else { return Ok(None) };

        let keys = if with == CLUSTER { vec![with] } else { vec![with, NO_NOTIFICATION] };
        let mut extent = *current;
        loop {
            let page = self.read(|view| {
                let mut ids = threads::after(view, (&self.person, with), after, STEP)?;
                ids.retain(|id| *id <= current.newest);
                ids.iter().map(|id| threads::message(view, *id)).collect::<Result<Vec<_>, _>>()
            })?;
            let Some(last) = page.last() else { return Ok(Some(extent)) };
            after = last.envelope.id;
            for Stored { envelope, text, .. } in &page {
                let text = text.as_deref().unwrap_or_default();
                // The next search indexes the thread again, because the key may have arrived.
                if text == mail::LOCKED && self.read(|view| mail::is_locked(view, envelope.id))? {
                    extent.at = 0;
                    continue;
                }
                let place = Some(envelope.id);
                let at = envelope.at;
                batch.add(
                    &keys,
                    Entry { kind: Kind::Chat, id: with, place, titles: &[], text, at },
                )?;
            }
        }
    }
}
