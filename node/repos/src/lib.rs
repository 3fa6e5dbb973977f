//! Replicated git repositories.
//!
//! The log holds each repository's refs, which move by compare-and-set. It never holds objects:
//! each holder keeps them in a bare repository, its replica, and pulls packs from other holders.
//!
//! [`Repos`] only wires the components together. Start with [`Replicas`], which moves objects
//! between machines and makes the replicas follow the log.
//!
//! Layers: repos → backups, `consent_reports`, queue, registry → `pull_requests` →
//! origins → forges → previews, reviews → checks → `consent_gate` → environments →
//! containers → consent, jobs, landed, lease, replicas → log →
//! compat, error, text, fixture, `workspace_folders`.

pub mod backups;
mod checks;
mod compat;
mod consent;
mod consent_gate;
mod consent_reports;
mod containers;
mod environments;
mod error;
#[cfg(test)]
mod fixture;
mod forges;
mod jobs;
mod landed;
mod lease;
mod log;
mod origins;
mod previews;
mod pull_requests;
mod queue;
mod registry;
mod replicas;
mod repos;
mod reviews;
mod text;
mod workspace_folders;

pub use checks::{Checks, Commands, refused_hosts_note};
pub use consent_gate::{Admission, ConsentGate};
pub use containers::{ContainerPlan, Containers};
pub use environments::Environments;
pub use error::{RepoError, blocking};
pub use forges::Issue;
pub use lease::hold_lease;
pub use log::{
    answers_pull_requests, lands_changes, on_this_machine, propose, repository, target_of,
    wait_for_event,
};
pub use origins::Origins;
pub use previews::Previews;
pub use pull_requests::{Answer, Briefing, PullRequests};
pub use queue::MergeQueue;
pub use registry::{AgentCheck, Registry};
pub use replicas::{Replicas, hook_refusal};
pub use repos::Repos;
pub use text::without_references;
pub use workspace_folders::WorkspaceFolders;
