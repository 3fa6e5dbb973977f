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
//! containers → configuring, consent, jobs, landed, lease, replicas → log →
//! error, text, fixture, `workspace_folders`.
//!
//! # Terms
//!
//! - A *holder* is a machine that keeps a repository, and its *replica* is its bare copy. A
//!   *witness* holds a replica without having a clone.
//! - A *target* is a branch on which tasks land, and its *head* is its tip. A *rescued head* is a
//!   branch that keeps commits which a target has lost.
//! - A task's *change* is the diff from its *base* commit to its *result*. A *resolution* is the
//!   difference between an approved change and the task's new result.
//! - The *merger* is the machine that lands a queue's tasks. A *batch* is the tasks that it checks
//!   together, and a *chain* is their commits.
//! - A *pending push* is a push to origin that is in the log, and whose outcome is not.
//! - The *baseline* is the result of `setup` and `check` on the head, in a fresh workspace. A
//!   *flake* is a check that fails and then passes on one commit. A *red base* is a base on which
//!   the check fails too.
//! - An *executor* is the place where a command runs. An *environment* is one machine's sandbox
//!   choice, rules and `PATH` for a repository.
//! - An *alert* is a problem of a repository, shown in the Inbox and in `status`.
//! - A *forge* is a host of pull requests: GitHub, GitLab, Gitea or Forgejo.
//!
//! # How a task lands
//!
//! The log holds a queue for each target, and names its merger. With `--land push`, the merger
//! takes these steps:
//!
//! 1. **Follow.** `origins.rs` fetches origin, settles pending pushes, and moves the head to
//!    origin's tip.
//! 2. **Apply.** `queue/chain.rs` applies a batch of changes to the head, one commit for each.
//! 3. **Check.** `queue/search.rs` chooses the commits to check, and splits a failing batch across
//!    the workers. `checks/runner.rs` tells a bad change from a flake, a red base and a fault of
//!    the machine.
//! 4. **Push.** `queue/landing.rs` runs `pre-push`, and records a pending push in the log. It then
//!    pushes, on the condition that origin is still at the head.
//! 5. **Record.** One entry moves the head and finishes the tasks. After a crash, step 1 finds the
//!    outcome on origin.
//!
//! With `--land merge`, only steps 2, 3 and 5 apply. With `--land pr`, `queue/pull_request.rs`
//! pushes one task to its own branch, and `pull_requests.rs` opens its pull request through the
//! `Forge` trait (`forges.rs`). Each poll reads that pull request as a state, from which
//! `pull_requests/decision.rs` chooses the next step for all forges. An agent answers feedback on a
//! test merge with the target (`adapter/agents/src/repos/replica/test_merges.rs`).
//!
//! # Where commands run
//!
//! `environments.rs` chooses a repository's executor, and `containers` reads `devcontainer.json`
//! and builds its image. `checks/trial.rs` rehearses a task on the head, and `checks/hidden.rs`
//! names what the sandbox hides. Before anything runs or is pushed, `consent_gate.rs` checks the
//! owner's consent.
//!
//! # Invariants
//!
//! These also bind `adapter/agents`, which runs git and the executors.
//!
//! - The log holds refs, never objects. A ref moves by compare-and-set. If two holders are online,
//!   it moves only after two have its commit.
//! - With `push` and `pr`, the head follows origin, and a task has landed only if origin's target
//!   branch has it.
//! - A repository has one recorded origin, and a machine whose clone has a different one neither
//!   fetches nor pushes (`origins/address.rs`).
//! - A target branch can be rewritten in every mode. Never assume that a landed commit or an old
//!   base is an ancestor of the head.
//! - A push to a target branch is logged before the queue makes it. One entry moves the head and
//!   finishes its tasks, so nothing lands twice.
//! - The queue publishes only approved changes: none of a task's other commits, and nothing of a
//!   purged task. It makes a merge commit only to bring the target branch into a pull request.
//! - nexus asks git, not the log, which task a commit belongs to (`landed.rs`). A commit that
//!   belongs to no approved task is pushed only if a person has confirmed it.
//! - A flake, a red base or a machine's fault uses up none of a task's tries. No task is stuck
//!   without an Inbox item.
//! - Another person's code runs, or is pushed, only with consent. Missing consent never
//!   counts as a failure.
//! - A container never gets the refresh token of Claude Code or Codex.
//! - nexus trusts the git config of the owner's clone, but never that of a workspace.
//! - Work that is planned for a container never runs on the host.
//! - The node follows no symbolic link that a container or a sandbox wrote.
//! - A sandbox probes its confinement before it runs a command. `setup` and `check` run on the host
//!   only by the owner's choice. With `--host-checks`, only a trial of the head can move them
//!   there; a task's own commit cannot.

pub mod backups;
mod checks;
mod configuring;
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
pub use configuring::is_configuring;
pub use consent_gate::{Admission, ConsentGate};
pub use containers::{ContainerPlan, Containers};
pub use environments::Environments;
pub use error::{RepoError, blocking};
pub use forges::Issue;
pub use lease::hold_lease;
pub use log::{keep_texts, on_this_machine, propose, repository, target_of, wait_for_event};
pub use origins::Origins;
pub use previews::Previews;
pub use pull_requests::{Answer, Briefing, PullRequests};
pub use queue::MergeQueue;
pub use registry::{AgentCheck, Registry};
pub use replicas::{Replicas, hook_refusal};
pub use repos::Repos;
pub use text::without_references;
pub use workspace_folders::WorkspaceFolders;
