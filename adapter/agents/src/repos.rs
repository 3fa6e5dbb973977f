//! The git side of replicated repositories. Nothing here knows the log or other machines.
//!
//! A machine keeps a repository's objects in its [`Replica`], a bare repository in the data folder.
//! Commits are lower-case hexadecimal strings. Functions block unless they are `async`.

pub mod remote;
mod replica;
pub mod session;

pub use replica::{
    Changes, Incoming, LargeFile, LoggedRefs, Replica, TaskRefs, Wanted, is_object_id,
};
