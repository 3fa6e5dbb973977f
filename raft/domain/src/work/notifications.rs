//! The webhooks of people, and the Inbox items that were seen or sent.
//!
//! Nodes derive the items from the state; only their keys are stored here. A node claims items
//! before each attempt to send them, and records the result afterwards. So an item is sent twice
//! only if a claim expires because its node could not record a successful attempt.
//!
//! A webhook's URL is encrypted for its person, so only their machines send to it.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::NodeId;

use crate::cluster::{self, keys};
use crate::conversation::{conversations, mail, ownership, people};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Direction, Fault, KeyRange, Read, Store};
use crate::kernel::tables::{Table, TableId};
use crate::kernel::tally;
use crate::protocol::command::notifications::{NotificationCommand, Webhook};
use crate::protocol::command::presence::NodeState;
use crate::protocol::event::Event;
use crate::protocol::limits::notifications as limits;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;
use crate::protocol::sealed::Sealed;
use crate::protocol::texts;
use crate::work::{consent, visits};

/// The webhooks of people, by number.
pub(crate) const NOTIFICATION_TARGETS: Table<u64, Target> =
    Table::new(TableId::NotificationTargets);
/// The Inbox items that were sent to each webhook.
pub(crate) const SENT_ITEMS: Table<u64, Deliveries> = Table::new(TableId::SentItems);
/// The Inbox items that each person has seen.
pub(crate) const SEEN_ITEMS: Table<String, Marks> = Table::new(TableId::SeenItems);
/// The dismissals of Inbox items: person, key. Each is a person's decision, so none is evicted.
pub(crate) const DISMISSALS: Table<(String, String), ()> = Table::new(TableId::Dismissals);

/// A person's webhook.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Target {
    /// Its number.
    #[n(0)]
    pub id: u64,
    /// The person's id.
    #[n(1)]
    pub person: String,
    /// The machine on which it was added.
    #[n(2)]
    pub node: NodeId,
    /// Its settings.
    #[n(3)]
    pub webhook: Webhook,
    /// The last attempt to send to it.
    #[n(4)]
    pub last_attempt: Option<Attempt>,
}

/// An attempt to send a notification.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Attempt {
    /// Its time, in milliseconds since 1970.
    #[n(0)]
    pub at: u64,
    /// The node that made it.
    #[n(1)]
    pub node: NodeId,
    /// The reason why it failed.
    #[n(2)]
    pub error: Option<String>,
}

/// A bounded set of Inbox items. An evicted key raises a floor, so that its item stays included.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Marks {
    /// The keys with the times at which they were added, oldest first.
    #[n(0)]
    pub(crate) keys: Vec<(String, u64)>,
    /// Every item that began to wait before this time is included.
    #[n(1)]
    floor: u64,
}

impl Marks {
    /// Returns whether an item is included. `since` is the time at which it began to wait.
    #[must_use]
    pub fn includes(&self, key: &str, since: Option<u64>) -> bool {
        since.is_some_and(|since| since < self.floor) || self.keys.iter().any(|it| it.0 == key)
    }

    fn add(&mut self, keys: &[String], at: u64) {
        for key in keys {
            if !self.includes(key, None) {
                self.keys.push((key.clone(), at));
            }
        }
        let excess = self.keys.len().saturating_sub(limits::MARKS_MAX);
        for (_, added) in self.keys.drain(..excess) {
            self.floor = self.floor.max(added.saturating_add(1));
        }
    }
}

/// The items that were sent to a webhook, or are being sent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Deliveries {
    /// The items that were sent or given up, or are older than the webhook.
    #[n(0)]
    pub done: Marks,
    /// At most one claim of each node.
    #[n(1)]
    claims: Vec<Claim>,
}

/// A node's reservation of items.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
struct Claim {
    #[n(0)]
    node: NodeId,
    /// The tick at which it expires.
    #[n(1)]
    until: u64,
    #[n(2)]
    keys: Vec<String>,
}

impl Deliveries {
    /// Returns whether a node other than `node` has a claim on an item at `tick`.
    #[must_use]
    pub fn is_claimed_by_other(&self, key: &str, node: NodeId, tick: u64) -> bool {
        let others = self.claims.iter().filter(|claim| claim.node != node && claim.until > tick);
        others.flat_map(|claim| &claim.keys).any(|claimed| claimed == key)
    }
}

/// Returns all webhooks, oldest first.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn targets(state: &dyn Read) -> Result<Vec<Target>, Fault> {
    let rows = NOTIFICATION_TARGETS.rows(state, NOTIFICATION_TARGETS.all(), Direction::Forward);
    rows.map(|row| Ok(with_url(state, row?.1))).collect()
}

/// Returns a webhook.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn target(state: &dyn Read, id: u64) -> Result<Option<Target>, Fault> {
    Ok(NOTIFICATION_TARGETS.get(state, id)?.map(|target| with_url(state, target)))
}

/// Fills in an encrypted URL, if the reader has its key.
fn with_url(state: &dyn Read, mut target: Target) -> Target {
    if let Some(sealed) = &target.webhook.sealed_url {
        target.webhook.url.0 = state.unseal(sealed).unwrap_or_default();
    }
    target
}

/// Returns the webhooks with a plain URL that a machine has to encrypt.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn awaiting_seal(state: &dyn Read, node: NodeId) -> Result<Vec<Target>, Fault> {
    let mut found = Vec::new();
    for target in targets(state)? {
        if target.webhook.sealed_url.is_none() && may_send(state, node, &target)? {
            found.push(target);
        }
    }
    Ok(found)
}

/// Returns the keys of all webhooks, whose earlier rows may have plain URLs.
#[must_use]
pub fn target_keys() -> KeyRange {
    NOTIFICATION_TARGETS.all()
}

/// Returns the deliveries of a webhook.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn deliveries(state: &dyn Read, target: u64) -> Result<Deliveries, Fault> {
    Ok(SENT_ITEMS.get(state, target)?.unwrap_or_default())
}

/// Returns the items that a person has seen.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn seen(state: &dyn Read, person: &str) -> Result<Marks, Fault> {
    Ok(SEEN_ITEMS.get(state, person)?.unwrap_or_default())
}

/// Returns whether a person has dismissed the item with a dismissal key.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn is_dismissed(state: &dyn Read, person: &str, key: &str) -> Result<bool, Fault> {
    DISMISSALS.has(state, (person, key))
}

/// Returns whether a key dismisses a warning or a saved entry. Other keys mark an item as seen.
pub(crate) fn is_dismissal(key: &str) -> bool {
    let is_index = |rest: &str| rest.parse::<u64>().is_ok();
    key.starts_with("dismissed-") || key.strip_prefix("saved-").is_some_and(is_index)
}

/// Returns the node that sends the items which all nodes know: the machine on which the webhook was
/// added, or while that one is away, the oldest member that is up and may send to it.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn sender(state: &dyn Read, target: &Target) -> Result<Option<NodeId>, Fault> {
    let recorded = conversations::nodes(state)?;
    let is_up =
        |node: &NodeId| recorded.iter().all(|row| row.node != *node || row.state == NodeState::Up);
    let up = cluster::members(state)?.into_iter().map(|member| member.id).filter(is_up);
    let mut up: Vec<_> = up.collect();
    up.sort_by_key(|node| (*node != target.node, *node));
    for node in up {
        if may_send(state, node, target)? {
            return Ok(Some(node));
        }
    }
    Ok(None)
}

/// Returns whether a machine sends to a webhook: it has to belong to the webhook's person.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn may_send(state: &dyn Read, node: NodeId, target: &Target) -> Result<bool, Fault> {
    if let Some(url) = &target.webhook.sealed_url {
        return Ok(keys::is_owners_key(state, node, &url.to)? && keys::has_copy(state, node)?);
    }

    let owner = cluster::owner_of(state, node)?;
    if owner != ownership::owner_of_caller(state, &target.person)? {
        return Ok(false);
    }
    // In an older release, a colleague's machine could add a webhook in this person's name.
    let is_own = owner.is_some() && owner == cluster::owner_of(state, target.node)?;
    Ok(is_own || consent::may_administer(state, node, target.node)?)
}

/// Deletes the webhooks that a removed machine has added.
pub(crate) fn forget_member(context: &mut Context<'_>, node: NodeId) -> Result<(), Fault> {
    for target in targets(context.state)? {
        if target.node == node {
            delete(context, target.id)?;
        }
    }
    Ok(())
}

/// Moves the webhooks of the owner's machines to the only member of a restored cluster. Those
/// machines have `steer` on the former member `name`, or without one, on all permanent members.
/// Other webhooks keep their former machine, so the new member sends to them only with trust.
pub(crate) fn inherit(context: &mut Context<'_>, name: &str) -> Result<(), Fault> {
    let mut owners = cluster::members(context.state)?;
    owners.retain(|member| member.temporary.is_none());
    let mut own: Vec<NodeId> = owners.iter().map(|member| member.id).collect();
    if owners.iter().any(|member| member.name == name) {
        owners.retain(|member| member.name == name);
    }
    let mut moved = targets(context.state)?;
    for owner in owners {
        let grantees = crate::work::agents::steering_grantees(context.state, owner.id)?;
        let denied = consent::standing(context.state, owner.id)?.denied;
        own.retain(|node| {
            let has_steer = grantees.iter().any(|who| who.includes(*node, None));
            *node == owner.id || (has_steer && !denied.contains(node))
        });
    }
    moved.retain(|target| own.contains(&target.node));
    for mut target in moved {
        target.node = context.node;
        NOTIFICATION_TARGETS.put(context.state, target.id, &target)?;
    }
    Ok(())
}

fn delete(context: &mut Context<'_>, id: u64) -> Result<(), Fault> {
    NOTIFICATION_TARGETS.delete(context.state, id)?;
    SENT_ITEMS.delete(context.state, id)?;
    context.events.push(Event::Team);
    Ok(())
}

/// Checks that a URL is encrypted for the owner of the proposing machine, and for nobody else.
fn check_sealed(context: &Context<'_>, url: &Sealed) -> Result<(), CommandError> {
    if !(1..=limits::URL_BYTES_MAX).contains(&url.text_bytes()) {
        return Err(Rejection::invalid("url", "must have 1 to 2,048 bytes").into());
    }
    if url.from != url.to || !keys::is_owners_key(context.state, context.node, &url.to)? {
        return Err(Rejection::forbidden("url: must be encrypted with your own key").into());
    }
    Ok(())
}

/// Returns a webhook to which the proposing machine sends.
fn require_own(context: &Context<'_>, id: u64) -> Result<Target, CommandError> {
    let target = require(context.state, id)?;
    if !context.shares_names && !may_send(context.state, context.node, &target)? {
        let what = format!("webhook {id}: only the machines of its person send to it");
        return Err(Rejection::forbidden(what).into());
    }
    Ok(target)
}

/// Returns whether a text is the key of an Inbox item.
#[must_use]
pub fn is_key(key: &str) -> bool {
    (1..=limits::KEY_BYTES_MAX).contains(&key.len())
        && key.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
}

pub(crate) fn run(
    context: &mut Context<'_>,
    command: &NotificationCommand,
) -> Result<Reply, CommandError> {
    match command {
        NotificationCommand::Add(webhook) => return add(context, webhook),
        NotificationCommand::Remove { target } => remove(context, *target)?,
        NotificationCommand::Seal { target, url } => seal(context, *target, url)?,
        NotificationCommand::Seen { person, keys } => mark_seen(context, person, keys)?,
        NotificationCommand::Claim { target, keys } => claim(context, *target, keys)?,
        NotificationCommand::Record { target, keys, error, will_retry } => {
            record(context, *target, keys, error.as_deref(), *will_retry)?;
        }
        NotificationCommand::Visit { person, seen } => {
            check_person_id(person)?;
            visits::record(context, person, *seen)?;
        }
    }
    Ok(Reply::Done)
}

fn add(context: &mut Context<'_>, webhook: &Webhook) -> Result<Reply, CommandError> {
    let person = people::check_person(context)?;
    match &webhook.sealed_url {
        Some(url) if webhook.url.0.is_empty() => check_sealed(context, url)?,
        Some(_) => return Err(Rejection::invalid("url", "must not also be plain text").into()),
        // The log of an older release has such entries.
        None => check_url("url", &webhook.url.0)?,
    }
    check_url("link", &webhook.link)?;
    let all = targets(context.state)?;
    let own: Vec<_> = all.iter().filter(|target| target.person == person).collect();
    // A node that finds the URL among the person's webhooks repeats its encrypted bytes.
    let is_same = |it: &Webhook| it.url == webhook.url && it.sealed_url == webhook.sealed_url;
    let (id, last_attempt) = match own.iter().find(|target| is_same(&target.webhook)) {
        Some(known) => (known.id, known.last_attempt.clone()),
        None if own.len() >= limits::TARGETS_PER_PERSON_MAX => {
            let what = "webhooks: you have 8, which is the limit; remove one first";
            return Err(Rejection::full(what).into());
        }
        None if all.len() >= limits::TARGETS_MAX => {
            let what = "webhooks: the cluster has 64, which is the limit; remove one first";
            return Err(Rejection::full(what).into());
        }
        None => {
            let id = tally::count(context.state, "webhooks_added")?;
            let done = Marks { keys: Vec::new(), floor: context.now.at };
            SENT_ITEMS.put(context.state, id, &Deliveries { done, claims: Vec::new() })?;
            (id, None)
        }
    };
    let person = person.into();
    let node = context.node;
    let webhook = webhook.clone();
    let target = Target { id, person, node, webhook, last_attempt };
    NOTIFICATION_TARGETS.put(context.state, id, &target)?;
    context.events.push(Event::Team);
    Ok(Reply::Numbered { id })
}

fn remove(context: &mut Context<'_>, id: u64) -> Result<(), CommandError> {
    let person = people::check_person(context)?;
    let target = require(context.state, id)?;
    if target.person != person {
        let what = format!("webhook {id}: belongs to another person, who alone may remove it");
        return Err(Rejection::forbidden(what).into());
    }
    Ok(delete(context, id)?)
}

fn seal(context: &mut Context<'_>, id: u64, url: &Sealed) -> Result<(), CommandError> {
    let mut target = require_own(context, id)?;
    check_sealed(context, url)?;
    // Two machines of the person may both try.
    if target.webhook.sealed_url.is_some() {
        return Ok(());
    }

    target.webhook.url.0.clear();
    target.webhook.sealed_url = Some(url.clone());
    NOTIFICATION_TARGETS.put(context.state, id, &target)?;
    mail::resealing::note_replaced_text(context)?;
    context.events.push(Event::Team);
    Ok(())
}

fn check_person_id(person: &str) -> Result<(), CommandError> {
    conversations::check_id(person)?;
    if !people::is_person(person) {
        return Err(Rejection::invalid("person", "must begin with person:").into());
    }
    Ok(())
}

fn mark_seen(context: &mut Context<'_>, person: &str, keys: &[String]) -> Result<(), CommandError> {
    check_person_id(person)?;
    check_keys(keys)?;

    let (dismissals, keys): (Vec<String>, Vec<String>) =
        keys.iter().cloned().partition(|key| is_dismissal(key));
    for key in &dismissals {
        DISMISSALS.put(context.state, (person, key.as_str()), &())?;
    }

    if !SEEN_ITEMS.has(context.state, person)? {
        make_room_for_person(context.state)?;
    }
    let mut marks = seen(context.state, person)?;
    marks.add(&keys, context.now.at);
    Ok(SEEN_ITEMS.put(context.state, person, &marks)?)
}

/// Deletes the marks of the person who has seen nothing for the longest time, if the table is full.
fn make_room_for_person(state: &mut dyn Store) -> Result<(), Fault> {
    if SEEN_ITEMS.count(state, SEEN_ITEMS.all(), limits::PEOPLE_MAX)? < limits::PEOPLE_MAX {
        return Ok(());
    }
    let mut last_seen = Vec::new();
    for row in SEEN_ITEMS.rows(state, SEEN_ITEMS.all(), Direction::Forward) {
        let (person, marks) = row?;
        last_seen.push((marks.keys.last().map(|(_, at)| *at), person));
    }
    last_seen.iter().min().map_or(Ok(()), |(_, person)| SEEN_ITEMS.delete(state, person))
}

fn claim(context: &mut Context<'_>, id: u64, keys: &[String]) -> Result<(), CommandError> {
    check_keys(keys)?;
    let seen = seen(context.state, &require_own(context, id)?.person)?;
    let mut row = deliveries(context.state, id)?;
    let node = context.node;
    let tick = context.now.tick;
    for key in keys {
        let why = if seen.includes(key, None) {
            "was seen"
        } else if row.done.includes(key, None) {
            "was sent"
        } else if row.is_claimed_by_other(key, node, tick) {
            "is being sent by another node"
        } else {
            continue;
        };
        return Err(Rejection::conflict(format!("item {key}: {why}")).into());
    }
    row.claims.retain(|claim| claim.node != node && claim.until > tick);
    let until = tick.saturating_add(limits::CLAIM_TICKS);
    row.claims.push(Claim { node, until, keys: keys.to_vec() });
    Ok(SENT_ITEMS.put(context.state, id, &row)?)
}

fn record(
    context: &mut Context<'_>,
    id: u64,
    keys: &[String],
    error: Option<&str>,
    will_retry: bool,
) -> Result<(), CommandError> {
    check_keys(keys)?;
    if let Some(error) = error {
        texts::check_line("error", error, limits::ERROR_CHARS_MAX)?;
    }
    let mut target = require_own(context, id)?;
    let node = context.node;
    let at = context.now.at;
    let mut row = deliveries(context.state, id)?;
    row.claims.retain(|claim| claim.node != node || claim.keys != keys);
    if !will_retry {
        row.done.add(keys, at);
    }
    SENT_ITEMS.put(context.state, id, &row)?;
    target.last_attempt = Some(Attempt { at, node, error: error.map(String::from) });
    NOTIFICATION_TARGETS.put(context.state, id, &target)?;
    context.events.push(Event::Team);
    Ok(())
}

fn require(state: &dyn Read, id: u64) -> Result<Target, CommandError> {
    let missing = || Rejection::NotFound { id: id.to_string(), thing: None };
    Ok(target(state, id)?.ok_or_else(missing)?)
}

/// Checks a URL. The refusal does not repeat it, since it may be a secret.
fn check_url(field: &str, url: &str) -> Result<(), Rejection> {
    let is_http = url.starts_with("https://") || url.starts_with("http://");
    let is_ascii = url.bytes().all(|byte| byte.is_ascii_graphic());
    if is_http && is_ascii && url.len() <= limits::URL_BYTES_MAX {
        return Ok(());
    }
    Err(Rejection::invalid(field, "must be an http or https URL of at most 2,048 ASCII characters"))
}

fn check_keys(keys: &[String]) -> Result<(), Rejection> {
    if keys.len() <= limits::KEYS_MAX && keys.iter().all(|key| is_key(key)) {
        return Ok(());
    }
    let rule = "must be at most 100, each of 1 to 80 ASCII letters, digits and dashes";
    Err(Rejection::invalid("keys", rule))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn evicted_item_stays_included_by_its_time() {
        let mut marks = Marks::default();
        for (number, at) in (0..=limits::MARKS_MAX).zip(100..) {
            marks.add(&[format!("item-{number}")], at);
        }
        assert_eq!(marks.keys.len(), limits::MARKS_MAX);
        assert!(!marks.includes("item-0", None) && marks.includes("item-0", Some(100)));
        assert!(marks.includes("item-1", None) && !marks.includes("new", Some(101)));
    }
}
