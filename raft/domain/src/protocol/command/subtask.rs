//! A subtask, as an agent proposes it and a person confirms it.

use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

/// One subtask of a plan.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Subtask {
    /// The title.
    #[n(0)]
    pub title: String,
    /// The description; may be empty.
    #[n(1)]
    pub text: String,
    /// The acceptance criteria. Without any, the title is the criterion.
    #[n(2)]
    pub criteria: Vec<String>,
    /// The name of the repository; empty for that of the parent.
    #[n(3)]
    pub project: String,
    /// The subtasks on which it depends, by their positions in the plan, from 1.
    #[n(4)]
    pub after: Vec<u32>,
}
