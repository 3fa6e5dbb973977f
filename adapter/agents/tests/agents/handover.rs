//! Sessions that go from one home to another, with their folders, by the real git.

mod any;
mod changes;
mod commands;
mod damaged;
mod existing;
mod folders;
mod no_loss;
mod rollouts;
mod sessions;
mod support;
mod worktrees;
