//! Tidy: the project's style rules, checked by a test.
//!
//! This crate checks the rules that the compiler and clippy cannot: sizes, leftovers, unreachable
//! files, dependencies between our crates, and references in the docs. Each finding suggests a fix.
//! The check runs as an ordinary test (`cargo test -p nexus-xtask`).
//!
//! - [`Tree`] is the text of a checkout, read from a folder or made by a test.
//! - [`tidy::check`] is pure: a tree in, findings out.
//! - [`wrap`] breaks comment lines that rustfmt leaves too wide.
//! - [`runner`] runs the tests for `ops/test`.
//! - The binary has three subcommands: `verify` never writes, `fix` does, and `test` is the runner.
//!
//! A new rule is a function over [`Tree`] in a file of [`tidy`], a line in [`tidy::check`], and a
//! fixture under `fixtures/` that shows one case it refuses and one that it lets pass.

mod finding;
pub mod runner;
pub mod tidy;
mod tree;
pub mod wrap;

pub use finding::Finding;
pub use tree::Tree;
