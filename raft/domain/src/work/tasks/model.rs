//! The stored types of tasks, and the facts that follow from one row alone.

mod code_change;
mod cost;
mod history;
mod landing_state;
mod plan;
mod pull_request;
mod remarks;
mod schedule;
mod task;
mod transitions;
mod worker_config;
mod workflow;

pub use code_change::CodeChange;
pub use cost::{OpenCount, Used};
pub use history::{Commits, Step, StepDetail, StepKind};
pub use landing_state::{Approved, Hold, LandingNotes};
pub use plan::{Breakdown, Phase};
pub use pull_request::{FeedbackRound, PullRequest, PullRequestState, Unposted};
pub(crate) use schedule::{FAILED, IDLE};
pub use schedule::{PauseCause, PauseChange, Schedule};
pub use task::Task;
pub(crate) use task::{SCHEDULED, TaskTotals, next_updated_at, number};
pub use transitions::{TRANSITIONS, Transition};
pub use worker_config::{Offer, WorkerConfig};
pub use workflow::{PeerWaits, Promise, PromiseStatus, Started, Workflow};
pub(crate) use workflow::{machine, over_limit};

// Commands and replies contain these types, so the lowest floor defines them.
pub use crate::protocol::command::landing::{PullStatus, PullStep};
pub use crate::protocol::command::remarks::{Outcome, Remarks, Shortfall};
pub use crate::protocol::stages::{Action, Stage};
