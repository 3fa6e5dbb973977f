//! Coding agents on this machine: Claude Code, Codex and Cursor.
//!
//! What their programs write and print is known nowhere else. Those formats are their makers' own
//! affair and change every week: whatever is not understood is passed over, and nothing of theirs
//! is ever written, locked, renamed or deleted. Only a session that was handed over is put among
//! their files, and Codex's database is told which of them is the current one.
//!
//! 1. [`homes`]: where the programs keep their files.
//! 2. [`sessions`]: what they have written down, for lists, transcripts and searches.
//! 3. [`programs`]: which of them are installed, and how many run.
//! 4. [`runs`]: a message given to one of them, and what comes of it.
//! 5. [`handover`]: a session and its folder, moved to another machine.
//! 6. [`changes`]: what has changed in a folder since its last commit; [`worktrees`]: a folder for
//!    a task. Files in a user's folder are deleted only through `preserve`.
//! 7. [`terminals`]: the programs that have a session open in front of somebody.
//! 8. [`endpoints`]: other models, which work in Codex.
//! 9. `drivers`: how each program is spoken to; [`confinement`]: the restrictions of a run.

pub mod changes;
pub mod confinement;
mod drivers;
pub mod endpoints;
mod git;
pub mod handover;
pub mod homes;
mod preserve;
pub mod programs;
pub mod runs;
pub mod sessions;
pub mod terminals;
pub mod worktrees;

pub use git::{GitError, set_git_scratch_folder};
