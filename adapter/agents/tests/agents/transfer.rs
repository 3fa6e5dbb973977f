//! Tests of moving sessions and their folders between two homes, with real git.

pub(crate) mod any;
mod changes;
mod checkpoints;
mod commands;
mod damaged;
mod existing;
mod folders;
mod no_loss;
mod rollouts;
mod sessions;
pub(crate) mod support;
