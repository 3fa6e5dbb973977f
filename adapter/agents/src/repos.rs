//! The git side of replicated repositories. Nothing here knows the log or other machines.
//!
//! A machine keeps a repository's objects in its [`Replica`], a bare repository in the data folder.
//! Agents and checks work in a [`Workspace`], with the settings of the [`OwnerClone`].
//! Commits are lower-case hexadecimal strings. Functions block unless they are `async`.

mod clone_facts;
mod lfs_objects;
mod owner_clone;
mod project_file;
pub mod remote;
mod replica;
pub mod session;
mod workspace;

pub use crate::runs::command::{CommandOutput, run_command, run_server};
pub use clone_facts::CloneFacts;
pub use owner_clone::{Divergence, OwnerClone, PushOutcome, is_protected_by_macos};
pub use project_file::{Access, PreviewSettings, ProjectFile, PullRequestRules};
pub use replica::{
    Changes, Garbage, Incoming, LargeFile, LoggedCommit, LoggedRefs, Replica, TaskRefs, TestMerge,
    Wanted, is_object_id,
};
pub(crate) use workspace::borrowed_folder;
pub use workspace::{
    Committed, HookFailure, Isolation, Merged, Message, MissingSubmodule, Moved, Pulled, Snapshot,
    Visits, Workspace, is_state_folder, is_worktree, state_folder, workspace_isolation,
};
