//! Threads: the direct messages between two agents, for people who may read either one's session.
//!
//! The state has no table of pairs, so each node keeps an index in memory. A query first adds the
//! messages that arrived since the last query. The index holds only ids: texts, names and
//! permissions always come from the current state.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Mutex;

use nexus_contract::{ApiError, CallerId as _};
use nexus_domain::conversations::caller_row;
use nexus_domain::people::address_of;
use nexus_domain::tokens::token_of;
use nexus_domain::{Fault, NodeId, agents, cluster, mail};
use nexus_node_core::{Context, errors};
use nexus_node_format::time;
use nexus_raft::View;

use crate::messaging::mail::message_id;

/// The number of the cluster's newest direct messages that the index covers.
const INDEXED_MAX: u64 = 10_000;
/// The number of the most recently active threads that a list considers.
const THREADS_MAX: usize = 500;
/// The number of messages on a page. The newest page has up to twice as many, so that its start
/// rarely moves while it is open.
const PAGE: usize = 25;

/// A pair of agents that have exchanged messages.
#[derive(Debug)]
pub struct Thread {
    /// The agents' ids, sorted.
    pub ids: [String; 2],
    /// The agents' names, in the same order.
    pub names: [String; 2],
    /// The time of the newest message.
    pub at: String,
}

/// A message of a thread.
#[derive(Debug)]
pub struct ThreadMessage {
    /// The id.
    pub id: String,
    /// The sender's id.
    pub from: String,
    /// The sender's name at the time.
    pub name: String,
    /// The time of sending.
    pub at: String,
    /// The text, which is deleted a day after it was read.
    pub text: Option<String>,
}

/// A part of a thread.
#[derive(Debug)]
pub struct ThreadPage {
    /// The thread.
    pub thread: Thread,
    /// The messages, oldest first.
    pub messages: Vec<ThreadMessage>,
    /// The value of `before` for the previous page, if there is one.
    pub earlier: Option<u64>,
}

/// The threads of the cluster's agents. All queries read the local state.
#[derive(Debug, Default)]
pub struct Threads(Mutex<Index>);

impl Threads {
    /// Returns at most `limit` threads that a person may read, newest first.
    ///
    /// # Errors
    /// If the local state cannot be read.
    pub fn list(
        &self,
        context: &Context,
        person: &str,
        limit: usize,
    ) -> Result<Vec<Thread>, ApiError> {
        let mut index = nexus_rt::lock(&self.0);
        let found = context.cluster.read_local(|view| {
            index.update(view)?;
            let machines = readable_machines(context, view, person)?;
            let mut newest: Vec<_> = index.threads.iter().collect();
            newest.sort_unstable_by_key(|(_, messages)| Reverse(messages.last().copied()));
            let readable = newest.into_iter().take(THREADS_MAX).filter_map(|(pair, messages)| {
                readable_thread(view, &machines, pair, messages).transpose()
            });
            readable.take(limit).collect::<Result<Vec<_>, Fault>>()
        });
        found.map_err(errors::read_failed)
    }

    /// Returns the newest messages between two agents, or those before a message. Returns `None`
    /// if the thread does not exist or the person may not read it.
    ///
    /// # Errors
    /// If the local state cannot be read.
    pub fn page(
        &self,
        context: &Context,
        person: &str,
        pair: [&str; 2],
        before: Option<u64>,
    ) -> Result<Option<ThreadPage>, ApiError> {
        let pair = sorted(pair.map(str::to_owned));
        let mut index = nexus_rt::lock(&self.0);
        let found = context.cluster.read_local(|view| {
            index.update(view)?;
            let machines = readable_machines(context, view, person)?;
            let Some(ids) = index.threads.get(&pair) else { return Ok(None) };
            let Some(thread) = readable_thread(view, &machines, &pair, ids)? else {
                return Ok(None);
            };
            let end = ids.partition_point(|id| before.is_none_or(|before| *id < before));
            let start = end.saturating_sub(PAGE) / PAGE * PAGE;
            let mut messages = Vec::new();
            for id in ids.iter().take(end).skip(start) {
                messages.extend(load_message(view, *id)?);
            }
            // If a message has expired, so have all earlier ones.
            let has_earlier = start > 0 && start + messages.len() == end;
            let earlier = if has_earlier { ids.get(start).copied() } else { None };
            Ok(Some(ThreadPage { thread, messages, earlier }))
        });
        found.map_err(errors::read_failed)
    }
}

/// The index. It is locked before a view is opened, so it is never ahead of that view.
#[derive(Debug, Default)]
struct Index {
    /// The id of the last message that was examined.
    last: u64,
    /// The ids of each pair's messages, oldest first.
    threads: BTreeMap<[String; 2], Vec<u64>>,
}

impl Index {
    fn update(&mut self, view: &View<'_>) -> Result<(), Fault> {
        let newest = mail::last_id(view)?;
        if newest <= self.last {
            return Ok(());
        }
        let dropped = newest.saturating_sub(INDEXED_MAX);
        for id in (self.last.max(dropped) + 1)..=newest {
            if let Some((to, envelope)) = mail::envelope(view, id)?
                && envelope.subject.is_none()
                && envelope.broadcast.is_none()
                && !envelope.from.caller_kind().is_person()
                && !to.caller_kind().is_person()
            {
                self.threads.entry(sorted([envelope.from, to])).or_default().push(id);
            }
            self.last = id;
        }
        self.threads.retain(|_, ids| {
            ids.retain(|id| *id > dropped);
            !ids.is_empty()
        });
        Ok(())
    }
}

fn sorted(mut pair: [String; 2]) -> [String; 2] {
    pair.sort();
    pair
}

/// Returns this machine, and those on which the log permits the person to read all sessions. Only
/// the granting machine can evaluate a limited grant, or one from its settings.
fn readable_machines(
    context: &Context,
    view: &View<'_>,
    person: &str,
) -> Result<Vec<NodeId>, Fault> {
    let own = context.cluster.node();
    let now = context.clock.wall_millis();
    let mut machines = Vec::new();
    for member in cluster::members(view)? {
        if agents::level_at(view, member.id, own, Some(person), now)?.is_some() {
            machines.push(member.id);
        }
    }
    Ok(machines)
}

/// Describes a thread, if one of its agents runs on one of `machines` and a message is still kept.
fn readable_thread(
    view: &View<'_>,
    machines: &[NodeId],
    pair: &[String; 2],
    messages: &[u64],
) -> Result<Option<Thread>, Fault> {
    // A token's agent only connects through its home, and runs elsewhere.
    let is_readable = |id: &str| -> Result<bool, Fault> {
        Ok(token_of(id).is_none()
            && caller_row(view, id)?.is_some_and(|row| machines.contains(&row.home)))
    };
    let [one, other] = pair;
    if !is_readable(one)? && !is_readable(other)? {
        return Ok(None);
    }
    let Some(last) = messages.last() else { return Ok(None) };
    let Some((_, envelope)) = mail::envelope(view, *last)? else { return Ok(None) };
    let names = [address_of(view, one)?, address_of(view, other)?];
    Ok(Some(Thread { ids: pair.clone(), names, at: time::text(envelope.at) }))
}

fn load_message(view: &View<'_>, id: u64) -> Result<Option<ThreadMessage>, Fault> {
    let Some((to, envelope)) = mail::envelope(view, id)? else { return Ok(None) };
    Ok(Some(ThreadMessage {
        id: message_id(id),
        from: envelope.from,
        name: envelope.from_name,
        at: time::text(envelope.at),
        text: mail::message(view, &to, id)?.map(|message| message.text),
    }))
}
