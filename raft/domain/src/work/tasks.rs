//! Tasks: work that people and conversations give each other.
//!
//! Every task has a [`Stage`], and its status is a projection of that stage. `commands/guard.rs`
//! says which actions are possible, and [`TRANSITIONS`] which stages follow. A task's id is the
//! next number of a counter.
//!
//! A task with acceptance criteria is assigned, submitted with evidence, and approved by someone
//! other than its owner. Each assignment has an epoch and a lease, and commands for an earlier
//! epoch change nothing. Every loop between agents escalates to a person: after two expired leases,
//! three submissions without evidence, or three change requests.
//!
//! A to-do is a task that was not started. Until then it goes from ready through in progress to
//! done, and fails when its time to live is over. A change may state the task's expected state. If
//! another caller was first, the refusal gives the actual state and its author, so exactly one of
//! several concurrent claims succeeds.
//!
//! Layers: commands → review → landing, plans, schedules → scheduling → updates → validation →
//! queries → tables → model.
//!
//! Read `protocol/stages.rs` first. A change to a task with criteria begins in `commands`, which
//! loads the task (`updates/task_update.rs`). The layers below change it, and `updates/saving.rs`
//! writes it.
//!
//! # Rationale (decision 152)
//!
//! The tools of n2n-nexus have five statuses and allow any change between them, while tasks with
//! acceptance criteria have more stages and strict rules. One stored form would still need
//! both kinds of commands. A task without criteria
//! stores its stage as its status, and `board` changes it by compare-and-set. Its settings wait in
//! [`Task::draft`].
#![expect(clippy::missing_errors_doc, reason = "a query fails only if the state cannot be read")]

mod commands;
mod landing;
mod model;
mod plans;
mod queries;
mod review;
mod schedules;
mod scheduling;
pub(crate) mod tables;
mod updates;
mod validation;

pub(crate) use commands::board::run_board;
pub use commands::dry_run::{DryRun, dry_run};
pub(crate) use commands::expiry::{expire, fire_timer};
pub(crate) use commands::observations::{begin_review_cost, record_review_cost};
pub use commands::offered::{Person, offered_actions, refusal_of};
pub(crate) use commands::promises::fire_promise_alarm;
pub(crate) use commands::reports::report;
pub(crate) use commands::todos::run;
pub(crate) use commands::undo::{mark_dropped, purge, revert};
pub(crate) use landing::batches::finish_batch;
pub(crate) use landing::commits::{keep_rescued, push_result};
#[cfg(feature = "testing")]
pub(crate) use landing::holds::release_of;
pub(crate) use landing::merges::record as record_merge;
pub(crate) use landing::pull_requests::observe_pull_request;
#[cfg(test)]
pub(crate) use model::TaskTotals;
pub use model::{
    Action, Approved, Breakdown, CodeChange, Commits, FeedbackRound, Hold, LandingNotes, Offer,
    OpenCount, Outcome, PauseCause, PauseChange, PeerWaits, Phase, Promise, PromiseStatus,
    PullRequest, PullRequestState, PullStatus, PullStep, Remarks, Schedule, Shortfall, Stage,
    Started, Step, StepDetail, StepKind, TRANSITIONS, Task, Transition, Unposted, Used,
    WorkerConfig, Workflow,
};
pub use queries::briefs::{
    brief, comments_for_owner, comments_for_prompt, pending_comments, plan_notes,
};
pub use queries::fitness::has_labels;
pub(crate) use queries::indexes::{assigned_key, index_keys, timer};
pub use queries::lists::{
    Counts, Page, assigned_to_dos, changed_since, counts, followed_pull_requests, held, in_stage,
    list, list_stage, overlaps, purged, uncounted, with_profile, worked_on_since,
};
pub use queries::long_texts::{history_source, split_text, whole_text};
pub(crate) use queries::lookup::awaits_pull_request;
pub use queries::lookup::{
    cancelled_needs, deleted_with_key, is_awaited_to_do, is_cost_incomplete, last_check,
    last_submission, pause_changes, proposal, revert_of, step, steps, subtasks, task, text,
};
pub use queries::machines::worker_configs;
pub(crate) use queries::mergers::mergers;
pub use queries::mergers::{first_in_queue, mergeable};
pub use queries::occurrences::overlapping_task;
#[cfg(feature = "testing")]
pub(crate) use queries::plan_steps::next_plan_step;
pub use queries::reviewers::{checker, first_review_machine, preview_machines};
pub(crate) use queries::routing::Routing;
pub use queries::schedule_lists::{
    blocked_schedules, failed_schedules, is_stalled, next_schedule, schedules, stalled_schedules,
    successor,
};
#[cfg(feature = "testing")]
pub(crate) use queries::stacks::unmet_needs;
pub use queries::stacks::{needs_with_subtasks, unlanded_below};
pub use queries::waiting::{Waiting, waiting_for};
pub use queries::whereabouts::{Failover, failovers, moved_to, on_workers, started_for};
pub(crate) use review::first_review::report_first_review;
pub(crate) use scheduling::consent_answers::save_answer;
#[cfg(feature = "testing")]
pub(crate) use scheduling::failover::stranded;
pub use scheduling::forecast::{Fate, fates, in_progress_on};
pub use scheduling::peer_waits::{awaits_answer, can_await_answer, heard_messages};
pub(crate) use scheduling::profile_choice::follow_profile;
pub(crate) use scheduling::scheduler::assign_ready;
pub(crate) use scheduling::session_moves::follow_session;
pub(crate) use scheduling::workers::{
    forget_member, pause, replace_offer, set_other_agents, unpause, withdraw_offer_in,
};
pub(crate) use updates::drafts::empty_draft;
pub(crate) use updates::rows::{reindex, remove};
pub(crate) use updates::task_update::TaskUpdate;
pub(crate) use updates::text_parts::keep_text_part;
pub(crate) use updates::timers::{
    on_status_change, schedule_assignment, schedule_failover, schedule_release,
};
pub use validation::plan_checks::check_plan;
pub(crate) use validation::settings::project_name;

pub use crate::conversation::assignments::has_task_in_progress;
pub use crate::conversation::conversations::{WORKTREES, is_in_project};
