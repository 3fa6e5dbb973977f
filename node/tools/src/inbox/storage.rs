//! The warnings about stores that are nearly full, each with the way to make room.

use nexus_contract::inbox::StorageWarning;
use nexus_domain::capacity::{self, Fill, StoreKind};
use nexus_domain::people::is_person;
use nexus_domain::{Fault, Read, notifications};
use nexus_node_format::inbox::storage_item;

/// The way to make room for direct messages.
const DELETE_MESSAGES: &str = "let agents read theirs, delete yours with \
    `nexus chat --with NAME --delete`, and delete those of removed agents with \
    `nexus chat --delete --abandoned`";

/// Returns the warnings that a person has not dismissed.
pub(super) fn warnings(state: &dyn Read, person: &str) -> Result<Vec<StorageWarning>, Fault> {
    let mut full = capacity::nearly_full(state)?;
    // Only its owner can make room in a person's inbox.
    full.retain(|it| {
        it.kind != StoreKind::Inbox || !is_person(&it.subject) || it.subject == person
    });
    let mut all = Vec::new();
    for warning in full.into_iter().map(describe) {
        if !notifications::is_dismissed(state, person, &dismissal_key(&warning))? {
            all.push(warning);
        }
    }
    Ok(all)
}

/// Returns the key under which the log marks a warning as dismissed. The warning returns with each
/// further percent.
pub(super) fn dismissal_key(warning: &StorageWarning) -> String {
    format!("dismissed-{}-{}", storage_item(warning).key, percent(warning.used, warning.limit))
}

fn percent(used: u64, limit: u64) -> u64 {
    used.saturating_mul(100).checked_div(limit).unwrap_or(100)
}

fn describe(Fill { kind, subject, used, limit }: Fill) -> StorageWarning {
    let percent = percent(used, limit);
    let (store, problem, fix) = match kind {
        StoreKind::Tasks => (
            "tasks",
            format!("the cluster has {used} of at most {limit} tasks"),
            "delete finished ones with `nexus retention --days DAYS`",
        ),
        StoreKind::TaskHistory => (
            "task_history",
            format!("task {subject} has {used} of at most {limit} steps"),
            "finish it, and continue in a new task",
        ),
        StoreKind::Schedules => (
            "schedules",
            format!("the cluster has {used} of at most {limit} schedules"),
            "cancel those that you no longer need",
        ),
        StoreKind::Lessons => (
            "lessons",
            format!("the cluster has {used} of at most {limit} lessons and principles"),
            "retire those that you no longer need",
        ),
        StoreKind::Meetings => (
            "meetings",
            format!("the cluster has {used} of at most {limit} meetings"),
            "delete ended ones with `nexus retention --meeting-days DAYS`",
        ),
        StoreKind::Rooms => (
            "rooms",
            format!("the cluster has {used} of at most {limit} rooms"),
            "archive some, and delete them with `nexus retention --room-days DAYS`",
        ),
        StoreKind::Posts => (
            "posts",
            format!("room or meeting {subject} has {used} of at most {limit} messages"),
            "end it, and continue in a new one",
        ),
        StoreKind::Votes => (
            "votes",
            format!("the cluster has {used} of at most {limit} votes"),
            "delete finished ones with `nexus retention --vote-days DAYS`",
        ),
        StoreKind::Documents => (
            "documents",
            format!("the cluster has {used} of at most {limit} documents"),
            "delete those that you no longer need",
        ),
        StoreKind::Texts => (
            "texts",
            format!("documents and notes use {percent}% of their space"),
            "shorten or delete some",
        ),
        StoreKind::Revisions => (
            "revisions",
            format!("earlier revisions of documents use {percent}% of their space"),
            "delete old ones with `nexus retention --revision-days DAYS`",
        ),
        StoreKind::Projects => (
            "projects",
            format!("the cluster has {used} of at most {limit} projects"),
            "delete those that you no longer need",
        ),
        StoreKind::Files => (
            "files",
            format!("the cluster has {used} of at most {limit} project files"),
            "delete those that you no longer need",
        ),
        StoreKind::FileBytes => (
            "file_bytes",
            format!("project files use {percent}% of their space"),
            "delete some, or raise the limit with `nexus quota`",
        ),
        StoreKind::ProjectFiles => (
            "project_files",
            format!("project {subject} has {used} of at most {limit} files"),
            "delete those that you no longer need",
        ),
        StoreKind::Agents => (
            "agents",
            format!("the cluster has {used} of at most {limit} agents"),
            "start fewer new ones until inactive ones are removed",
        ),
        StoreKind::Inbox => (
            "inbox",
            format!("the messages to {subject} use {percent}% of their space"),
            DELETE_MESSAGES,
        ),
        StoreKind::Messages => {
            ("messages", format!("direct messages use {percent}% of their space"), DELETE_MESSAGES)
        }
    };
    let text = format!("{problem}; to make room, {fix}");
    StorageWarning { store: store.to_owned(), subject, used, limit, text }
}
