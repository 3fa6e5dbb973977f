//! The replicated state machine of nexus: pure, deterministic, `no_std`.
//!
//! Every node applies the same log entries to the same state and must end up with the same bytes.
//! So nothing in this crate can reach the outside world: `no_std` rules out the clock, randomness,
//! files, sockets, threads, the environment and hash maps in one line. Times and ids come in the
//! [`Entry`], there are no floats, and arithmetic is checked or saturates. [`apply()`] never
//! panics: an entry that makes one node panic makes all of them panic, and again after each
//! restart.
//!
//! There are three outcomes, and they are never mixed. A reply and a refusal ([`Rejection`]) are
//! both replicated answers, the same everywhere. A [`Fault`] means that the store cannot be used,
//! and stops the node. A refusal changes nothing but the bookkeeping: clock, request records,
//! timers.
//!
//! # Reading order
//!
//! 1. [`entry`], [`command`], [`reply`], [`rejection`], [`event`]: the inputs and outputs.
//! 2. [`store`]: the ordered key-value space and its overlays; `keys` and `tables`: its layout.
//! 3. [`apply`](mod@apply): the fixed order of checks; [`requests`]: one effect for each request
//!    id; `context`: the environment of a command; [`senders`]: the permissions of temporary
//!    machines, tokens and approvers; [`audit`]: the record of approvals, settings and refusals.
//! 4. [`clock`], [`due`], [`system`]: ticks, timers, upgrades; `compat`: the state versions, and
//!    the [`Rule`]s that each has added.
//! 5. The families: [`cluster`], [`conversations`], [`chat`], [`events`], [`projects`],
//!    [`documents`], [`meetings`], [`tasks`], [`mail`], [`notices`] and [`agents`]; and [`bodies`],
//!    which holds long texts and files. Pending information for a conversation is in one of three
//!    places: messages are in its inbox, facts about messages and turns in its notices, and news of
//!    meetings is derived from their rows by [`meetings::news`]. [`rooms`], [`decisions`],
//!    [`reminders`] and [`principles`] build on these, and notify callers by mail; [`bus`] lets the
//!    agents of 0xAgent take part in them. [`repos`] holds the refs of replicated repositories,
//!    [`notifications`] the webhooks of people, [`tokens`] the agent tokens, and [`profiles`]
//!    the named settings of agents. [`retention`] deletes finished work early, on request.
//!    [`consent`] decides which machines run and push the code that others chose.
//!    [`questions`] records who waits for whose answer, and [`pauses`] whose work is paused.
//!    [`visits`] counts the work since each person last looked at their Inbox.
//! 6. [`codec`], [`digest`], [`limits`], `invariants`: encoding, comparison between nodes,
//!    bounds, and what must always hold; `names`, [`labels`] and `texts`: shared formats;
//!    `wording`: the texts of notifications and history entries; [`problem`]: texts whose cause
//!    code has to recognize.
//!
//! # How to add a command
//!
//! 1. Define it in [`command`], in its family's file: a variant with the next number, who may
//!    propose it (`origin`), and its name in logs (`kind`). Give it a state version in
//!    `compat/needs.rs`. If clusters with the current version are in use, that has to be a new
//!    version: raise [`SUPPORTED`], so that no node gets a command that it does not know. If
//!    temporary machines or tokens need the command, list it in [`senders`].
//! 2. Give it storage, if it needs any: a table in `tables`, with an unused number from the range
//!    of the content or of the bookkeeping, and a bound with its reason in [`limits`] for
//!    everything that can grow.
//! 3. Implement it in its family: a line in `run`, and a function that first makes all checks in a
//!    fixed order, then all writes, and then adds the events that wake waiters. It depends on
//!    nothing but its `Context`. If something is due later, add a `DueKind` and a line in `fire`
//!    ([`system`]). Add the queries that read the result.
//! 4. Add to `invariants` what must hold between its rows and others.
//! 5. Test it: one script for each situation, including every refusal, in
//!    `tests/scripts/<family>/`; `nexus-script` defines the words of the scripts. Teach
//!    `testing::Sequence` and `tests/domain/common` to generate the command, and list it in
//!    `tests/domain/properties.rs`. If its cost could grow with the state, measure that in
//!    `tests/domain/families/`.
//! 6. Pin its encoding: add it to `number` in `tests/domain/golden.rs` and to a log in
//!    `tests/domain/logs/` (a new log, if a longer one would change lines of later families). Then
//!    write the golden files with `cargo run -p nexus-xtask -- fix`, and review the diff: lines may
//!    be added, but never change.
//!
//! `ClusterCommand::Voters` is a small example: `cluster/voters.rs` is its step 3, and
//! `tests/scripts/cluster/voters` its step 5.
#![no_std]
#![deny(
    clippy::float_arithmetic,
    clippy::arithmetic_side_effects,
    clippy::indexing_slicing,
    clippy::expect_used,
    clippy::panic
)]

extern crate alloc;

pub mod apply;
pub mod cluster;
mod content;
mod conversation;
#[cfg(feature = "testing")]
pub mod invariants;
mod kernel;
mod protocol;
#[cfg(feature = "testing")]
pub mod testing;
#[cfg(test)]
mod tests;
mod work;

// Other crates name a family without its floor.
pub use apply::{membership, system};
pub use content::{bodies, documents, projects};
pub use conversation::{
    bus, chat, conversations, decisions, mail, notices, people, questions, reminders, rooms,
};
pub use kernel::{clock, codec, digest, due, names, requests, store, tally};
pub use protocol::{command, entry, event, labels, limits, problem, rejection, reply};
pub use work::{
    agents, audit, consent, notifications, pauses, principles, repos, retention, senders, tasks,
    visits,
};

pub use apply::apply;
pub use kernel::clock::Clock;
pub use nexus_ids::{CallerId, CallerKind, CommitId, Epoch, NodeId, RepoId, TaskId};
pub use protocol::command::{
    AgentCommand, ChatCommand, ClusterCommand, Command, ConversationCommand, DocumentCommand,
    MailCommand, MeetingCommand, ProjectCommand, SystemCommand, TaskCommand,
};
pub use protocol::compat::Rule;
pub use protocol::compat::versions::{
    FIRST_VERSION, SUPPORTED, VERSION_AGENTS, VERSION_ASSET_NAMES, VERSION_CALLER_INDEXES,
    VERSION_CHANGES, VERSION_CONSENT, VERSION_CONTAINERS, VERSION_HISTORY, VERSION_IDLE_RUNS,
    VERSION_INVITATIONS, VERSION_LABELS, VERSION_NOTIFICATIONS, VERSION_OFFER_FOLLOW_UPS,
    VERSION_OUTCOMES, VERSION_OWNERS, VERSION_PAUSES, VERSION_PEERS, VERSION_PERMISSIONS,
    VERSION_PLANS, VERSION_QUESTIONS, VERSION_REPOSITORIES, VERSION_REVIEWS, VERSION_REVISIONS,
    VERSION_SIGNERS, VERSION_TEAMS, VERSION_TEMPORARY_GRANTS, VERSION_VOTES,
};
pub use protocol::entry::{Actor, Answered, Entry, Proposal, RequestId, Stamp};
pub use protocol::event::Event;
pub use protocol::problem::{Cause, Problem};
pub use protocol::rejection::Rejection;
pub use protocol::reply::Reply;

#[cfg(feature = "testing")]
pub use kernel::store::MemoryStore;
pub use kernel::store::{Direction, Fault, KeyRange, Overlay, Read, Rows, Store};

// A higher floor adds a few queries to each of these families.

/// The list of events for people: actor, action and target.
pub mod events {
    pub use crate::cluster::events::*;
    pub use crate::conversation::event_details::{for_display, list_for_display};
}

/// Meetings: time-limited discussions, with drafts, stances and decisions.
pub mod meetings {
    pub use crate::conversation::meetings::*;
    pub use crate::work::meeting_views::{View, list, newest, view};
}

/// Profiles: names for an agent with its model, instructions and image.
pub mod profiles {
    pub use crate::conversation::profiles::*;
    pub use crate::work::profile_commands::reviewed_repos;
}

/// Agent tokens: credentials of clients that have no node of their own.
pub mod tokens {
    pub use crate::conversation::tokens::*;
    pub use crate::work::token_access::claimed_repository;
}
