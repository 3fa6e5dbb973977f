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
//! # Floors
//!
//! The code is in nine folders, and each uses only those below it. tidy checks that. A floor holds
//! *families*: modules with the tables, commands and queries of one subject.
//!
//! | Floor | Has |
//! | --- | --- |
//! | `migrate` | the conversion of old states and entries; no other floor uses it |
//! | `apply` | the order of checks, timers, and changes of membership |
//! | `storage` | retention, and warnings of stores that are nearly full |
//! | `work` | tasks, repositories, runs, permissions, consent, webhooks, the audit log |
//! | `content` | documents, projects and their files; it stands beside `work` |
//! | `conversation` | agents, people, tokens, profiles; mail, chat, rooms, meetings, questions |
//! | `cluster` | members, invites, voters, signers, liveness, the list of events |
//! | `kernel` | store, tables, encoding, clock, timers, request ids, digests, `Context` |
//! | `protocol` | entries, commands, replies, refusals, limits, the state version |
//!
//! Layers: tests → testing → invariants → migrate → apply → storage → content, work →
//! conversation → cluster → kernel → protocol.
//!
//! A command that concerns two floors is implemented on the higher one, which calls down. There are
//! two exceptions, both between conversations and tasks. A `Trigger` (`kernel/context.rs`) lets
//! `work/reactions.rs` set a task's timers in the middle of a command, and
//! `conversation/assignments.rs` reads a task's owner and stage.
//!
//! Inside this crate, an import names its floor: `crate::work::tasks`. Other crates leave the floor
//! out: `nexus_domain::tasks`.
//!
//! # Reading order
//!
//! 1. `protocol/entry.rs` and `protocol/command.rs`: the input. `protocol/reply.rs`,
//!    `protocol/rejection.rs` and `protocol/event.rs`: the output.
//! 2. `kernel/store.rs` and `kernel/tables.rs`: the state, an ordered key-value space with typed
//!    tables. `kernel/context.rs`: everything that a command can see.
//! 3. `apply.rs`: the fixed order of checks, and the call of a command's family.
//!    `kernel/requests.rs`: one effect for each request id.
//! 4. `cluster/voters.rs`: a small command, from its checks to its events.
//! 5. `conversation/conversations.rs`: the callers. `conversation/mail.rs` and `send` in
//!    `mail/commands.rs`: a direct message.
//! 6. `conversation/chat.rs` and `send` in `chat/commands.rs`: a post in a room or a meeting.
//!    `conversation/meetings.rs` and `meetings/drafts.rs`: from a draft to its decision.
//!    `meetings/news.rs`: how the other members learn of it.
//! 7. `kernel/clock.rs`, `kernel/due.rs` and `apply/timers.rs`: time and timers.
//!
//! That is the core. For tasks, continue with `work/tasks.rs`.
//!
//! # How to add a command
//!
//! `ClusterCommand::Voters` is a small example: `record` in `cluster/voters.rs` implements it, and
//! `tests/scripts/cluster/voters` tests it.
//!
//! 1. Define it in its family's file in `protocol/command/`: a variant with the next number, who
//!    may propose it (`origin`), and its name in logs (`kind`).
//! 2. Like any change of the rules, it needs a [`STATE_VERSION`] that no release has yet:
//!    `ops/docs/dev/state-versions.md` says when to raise it. If temporary machines or tokens need
//!    the command, list it in `work/senders.rs`. If it carries no content and no decision, list it
//!    as housekeeping in `migrate/refusals.rs`.
//! 3. Give it storage, if it needs any. Add an unused number above `0x10` to `TableId` in
//!    `kernel/tables.rs`, and declare the table in the family's `tables.rs`, or at the top of the
//!    family's only file. Everything that can grow needs a bound with its reason, in
//!    `protocol/limits.rs` or `protocol/limits/`. At its bound, a store of users' data refuses; it
//!    warns before that (`kernel/capacity.rs`), and only `storage/retention.rs` deletes by age.
//! 4. Implement it. Add a match arm to its family's `run` function; `dispatch` in `apply.rs` lists
//!    these functions. The arm calls a function on the lowest floor that has everything it needs.
//!    That function first makes all checks in a fixed order, then all writes, and then adds the
//!    events that wake waiters. It depends on nothing but its `Context`. Add the queries that read
//!    the result.
//! 5. If something is due later, add a `DueKind` in `protocol/command/system.rs`, its number in
//!    `kernel/due.rs`, and a line in `apply/timers.rs`.
//! 6. Add to `invariants` what must hold between its rows and others. If it assumes a row or a
//!    field that an older state lacks, let `migrate` write that.
//! 7. Test it: one script for each situation, including every refusal, in
//!    `tests/scripts/<family>/`. Add a word for it to the scripts, in the repository's
//!    `tests/script/src`. If its cost could grow with the state, measure that in
//!    `tests/domain/families/`.
//! 8. Teach `testing::Sequence` and `tests/domain/common` to generate it, and list it in
//!    `tests/domain/properties.rs`. If `generated_sequences_are_not_trivial` then misses a rare
//!    command, widen its `SEEDS`.
//! 9. Pin its encoding. Give it an unused number in `number` in `tests/domain/golden.rs`, or in the
//!    family's function that `number` calls. Add it to a log in `tests/domain/logs/`, and count it
//!    in that log's `COMMANDS`. Then write the golden files with `cargo run -p nexus-xtask -- fix`,
//!    and review the diff.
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
pub mod migrate;
mod protocol;
mod storage;
#[cfg(feature = "testing")]
pub mod testing;
#[cfg(test)]
mod tests;
mod work;

// Other crates name a family without its floor.
pub use apply::{membership, system};
pub use content::{bodies, documents, projects};
pub use conversation::{
    bus, chat, conversations, decisions, mail, notices, ownership, people, questions, reminders,
    rooms,
};
pub use kernel::{clock, codec, digest, due, names, requests, store, tally};
pub use protocol::{command, entry, event, labels, limits, problem, rejection, reply, sealed};
pub use storage::retention;
pub use work::{
    agents, audit, consent, endings, notifications, pauses, principles, repos, saved_entries,
    senders, tasks, visits,
};

pub use apply::apply;
pub use kernel::clock::Clock;
pub use nexus_ids::{CallerId, CallerKind, CommitId, Epoch, NodeId, RepoId, TaskId};
pub use protocol::STATE_VERSION;
pub use protocol::command::{
    AgentCommand, ChatCommand, ClusterCommand, Command, ConversationCommand, DocumentCommand,
    MailCommand, MeetingCommand, ProjectCommand, SystemCommand, TaskCommand,
};
pub use protocol::entry::{Actor, Answered, Entry, Proposal, RequestId, Stamp};
pub use protocol::event::Event;
pub use protocol::problem::{Cause, Problem};
pub use protocol::rejection::Rejection;
pub use protocol::reply::Reply;

#[cfg(feature = "testing")]
pub use kernel::store::MemoryStore;
pub use kernel::store::{Direction, Fault, KeyRange, Overlay, Read, Rows, Store};
pub use kernel::tables::is_write_once;

// A higher floor adds a few queries to each of these families.

/// The sizes of stores, for warnings before they are full.
pub mod capacity {
    pub use crate::kernel::capacity::{Fill, StoreKind};
    pub use crate::storage::capacity::nearly_full;
}

/// The list of events for people: actor, action and target.
pub mod events {
    pub use crate::cluster::events::*;
    pub use crate::conversation::event_details::{for_display, list_for_display};
}

/// Meetings: time-limited discussions, with drafts, stances and decisions.
pub mod meetings {
    pub use crate::conversation::meetings::*;
    pub use crate::work::meeting_views::{View, list, newest, view, waiting_for};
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
    pub use crate::work::token_scope::{Scope, Visible};
}
