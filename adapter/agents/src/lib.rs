//! Engines for the coding agents on this machine. They know no vendor.
//!
//! File formats, flags and protocols come from `nexus_vendors`. The engines never write, lock,
//! rename or delete an agent's files, except to put a moved session among them.
//!
//! 1. [`sessions`]: lists, transcripts, searches and token counts.
//! 2. [`programs`]: installed agents, and their running processes.
//! 3. [`runs`]: prompts that nexus gives to an agent; [`confinement`]: the restrictions of a run.
//! 4. [`transfer`]: moves a session and its folder to another machine.
//! 5. [`changes`]: uncommitted changes in a folder; [`worktrees`]: a folder for each task. Files in
//!    a user's folder are deleted only through [`nexus_git::preserve`].
//! 6. [`terminals`]: stops agents that run in a user's terminal.
//! 7. [`endpoints`]: added models, behind a local relay.
//! 8. [`repos`]: the replicas of repositories, and the workspaces of their tasks.
//! 9. [`Executor`]: the place of a task's commands, which is the host, a [`sandbox`], or one of the
//!    [`containers`] of podman and docker.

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
pub mod worktrees;

pub use executor::Executor;
pub use nexus_git::foreground::user_pager;
pub use nexus_git::{GitError, set_git_scratch_folder};
