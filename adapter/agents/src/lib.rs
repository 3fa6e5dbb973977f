//! Engines for the coding agents on this machine, and for the places where they work.
//!
//! The engines know no vendor: file formats, flags and protocols come from `nexus_vendors`. They
//! never write, lock, rename or delete an agent's files, except to put a moved session among them.
//!
//! # Agents
//!
//! - [`sessions`]: lists, transcripts, searches and token counts.
//! - [`programs`]: installed agents, and their running processes.
//! - [`runs`]: prompts that nexus gives to an agent; [`confinement`]: the restrictions of a run.
//! - [`transfer`]: moves a session and its folder to another machine.
//! - [`terminals`]: stops agents that run in a user's terminal.
//! - [`endpoints`]: added models, behind a local relay.
//!
//! # Git
//!
//! - [`repos`]: the replicas of repositories, and the workspaces of their tasks.
//! - [`changes`]: uncommitted changes in a folder. Files in a user's folder are deleted only
//!   through [`nexus_git::preserve`].
//!
//! # Isolation
//!
//! An [`Executor`] is the place of a task's commands: the host, a [`sandbox`], or one of the
//! [`containers`] of podman and docker.
//!
//! The three parts share a crate because they use each other. A workspace runs its hooks through an
//! executor, and a replica asks its workspaces which objects they need before it erases any. Runs
//! and containers ask the git part which paths to protect, and an executor takes its environment
//! from [`runs`].
//!
//! # A sandboxed run
//!
//! A run has two sandboxes: one for the agent, and one for its commands. `setup`, commit hooks and
//! checks need only the second. Claude Code sends its commands there through a shell prefix, and
//! Codex through an `exec-server`. The helpers inside are `nexus-hook`, which loads faster than
//! `nexus`.
//!
//! A run's folder decides its `Place`, so a person's prompt to a task's session is confined too.
//! A run for a machine with a limited grant, a meeting or a mention has the same two sandboxes,
//! around the user's own folder.
//! The node decides the run's `Purpose`, and no request carries one.

pub mod changes;
pub mod confinement;
pub mod containers;
pub mod endpoints;
mod error_line;
mod executor;
pub mod programs;
pub mod repos;
pub mod runs;
pub mod sandbox;
pub mod sessions;
pub mod terminals;
pub mod transfer;

pub use executor::Executor;
pub use nexus_git::foreground::user_pager;
pub use nexus_git::{GitError, set_git_scratch_folder};
