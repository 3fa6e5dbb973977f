//! The tools of nexus, defined once.
//!
//! This crate has the names, titles, hints, argument and result types of all tools, the error codes
//! and the bodies of the HTTP interface. The JSON Schemas are generated from the types. The node
//! validates against them, the MCP server lists what clients need of them, and the command line
//! prints them. Every change of the interface shows as a diff of the files in `golden/`:
//! `tools.json` is what clients see, `contract.json` adds what is checked, and `errors.json` has
//! the errors.
//!
//! The crate is pure: no clock, no network, no files. What a call *does* is decided in the node's
//! services; how it is logged is decided in the domain. Log commands and tool inputs are separate
//! types on purpose: the log's format must never change, while this contract can change together
//! with its clients.
//!
//! # How to add a tool, in five steps
//!
//! 1. **Types.** In the module of its family (`chat.rs`, `events.rs`, …; a new family is a new
//!    module) write `FooInput` and `FooOutput`, with `serde` and `schemars` derives and
//!    `rename_all = "camelCase"`. The doc comments of an input's fields become descriptions in the
//!    schema, so keep them short; `transform = no_description` or `listed_as("..")` shows one only
//!    in `nexus call TOOL --help`. Limits are defined in [`limits`] and applied by
//!    `#[schemars(length(..), range(..))]`, defaults by `#[serde(default = "..")]`. Ids are
//!    `#[schemars(with = "KnownId")]` or `"ProjectId"`. With `transform = brief`, clients see only
//!    the type and description of a field, while everything is checked.
//! 2. **The tool.** Below the types write `pub struct Foo;` and `impl Tool for Foo`: name, title,
//!    one or two sentences of description, the four hints, and whether the result's schema is
//!    published (no for a mere acknowledgement). `check` has the rules that a schema cannot
//!    express, such as two arguments that exclude each other.
//! 3. **The catalogue.** Add `ToolSpec::of::<Foo>` to the family's `TOOLS`; a new family also needs
//!    a line in `FAMILIES` in `catalog.rs`. The command line, the MCP server and the golden files
//!    all use this list. To let agent tokens use the tool, add it to `MORE_FOR_TOKENS` there, and
//!    to `ALLOWED_TOOLS` in `tests/handlers/tokens/permissions.rs`.
//! 4. **The handler.** In its family's module in `node/tools/src`, add the function from `FooInput`
//!    to `FooOutput`, and a line for it in the table of `node/tools/src/dispatch.rs`. A test fails
//!    while a tool has no handler.
//! 5. **Tests.** Add a valid call with every field to `src/testing/calls.rs` (invalid calls are
//!    made from it), the rules of `check` to `tests/contract/families/rules.rs`, results to
//!    `tests/contract/families/results.rs` or `results/`, and the tool to the table and counts in
//!    `tests/contract/golden.rs`. Then run `UPDATE_GOLDENFILES=1 cargo test -p nexus-contract`, and
//!    read the diff. What running nodes must refuse goes into a table in
//!    `tests/handlers/bad_input/`. Call the tool in `run_scenario` in `tests/handlers/contract.rs`.
//!
//! The list of all tools must fit `ALL_BYTES_MAX` in `tests/contract/golden.rs`, because a model
//! reads it in every request. Little room is left: shorten other descriptions, or raise the limit
//! and say why in the commit. A new argument of an existing tool costs fewer bytes, and needs only
//! steps 1, 4 and 5.
//!
//! Good reading order: [`tool`], [`catalog`], [`chat`], [`validate`], [`error`], [`http`].

pub mod acp_agents;
pub mod agents;
pub mod approvals;
pub mod audit;
pub mod board;
pub mod browsers;
pub mod catalog;
pub mod chat;
pub mod client_url;
pub mod coding;
pub mod coding_tool;
pub mod colleagues;
pub mod consent;
pub mod conversations;
mod conversion;
pub mod decisions;
pub mod directory;
pub mod documents;
pub mod endpoints;
pub mod error;
pub mod events;
pub mod hook;
pub mod http;
pub mod ids;
pub mod inbox;
pub mod json;
mod keywords;
pub mod limits;
pub mod mail;
pub mod maintenance;
pub mod marks;
pub mod meetings;
pub mod moving;
pub mod newer_agents;
pub mod notifications;
pub mod outbox;
pub mod pause;
pub mod placeholders;
pub mod principles;
pub mod profiles;
pub mod projects;
pub mod receipts;
mod remarks;
pub mod reminders;
pub mod repos;
pub mod rights;
pub mod rooms;
pub mod schedules;
mod schema;
pub mod search;
pub mod spelling;
pub mod stop;
pub mod tasks;
#[cfg(feature = "testing")]
pub mod testing;
pub mod text;
pub mod timeline;
pub mod tokens;
pub mod tool;
pub mod upgrade;
pub mod usage;
pub mod validate;
pub mod workers;

pub use error::{ApiError, ErrorCode, Hint, Listing, Reason};
pub use marks::{CatchingUp, ReadMarks};
pub use nexus_ids::{CallerId, CallerKind};
pub use tool::{Hints, Tool, ToolSpec};
pub use validate::Violation;

/// The contract's version. It is raised when a tool's input or result changes in a way that an
/// older client would misread, so that a client and a node can report the difference instead of
/// guessing.
pub const CONTRACT_VERSION: u32 = 1;
