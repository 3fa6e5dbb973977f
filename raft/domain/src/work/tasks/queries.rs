//! Reads of the state. They change nothing, so nodes use them too.

pub(super) mod briefs;
pub(super) mod fitness;
pub(super) mod indexes;
pub(super) mod lists;
pub(super) mod long_texts;
pub(super) mod lookup;
pub(super) mod machines;
pub(super) mod mergers;
pub(super) mod occurrences;
pub(super) mod open_agents;
pub(super) mod plan_steps;
pub(super) mod priorities;
pub(super) mod reviewers;
pub(super) mod routing;
pub(super) mod schedule_lists;
pub(super) mod stacks;
pub(super) mod waiting;
pub(super) mod whereabouts;
