//! The texts about tasks and repositories. `kernel/wording.rs` says how to add one.

mod changes;
pub(crate) mod plans;
mod repos;
mod tasks;

pub(crate) use crate::work::wording::changes::ChangeText;
pub(crate) use crate::work::wording::repos::{Absence, RepoText, absent_machine, assigned_machine};
pub(crate) use crate::work::wording::tasks::{
    Approval, Brief, Reason, TaskNews, TaskNotification, comment_list,
};
