//! The order and the wording of a person's Inbox, shared by the web UI, the command line and
//! notifications.

use std::collections::BTreeMap;

use nexus_contract::CallerId as _;
use nexus_contract::approvals::{ApprovalView, QUESTION_TOOL};
use nexus_contract::board::{Outcome, Participant, Risk, Situation, Work};
use nexus_contract::consent::ConsentRequest;
use nexus_contract::decisions::{Decision, State};
use nexus_contract::inbox::{
    Headline, Item, ItemKind, PausedWorker, Pending, PlanOfItem, RepositoryAlert, SavedChange,
    StorageWarning,
};
use nexus_contract::meetings::Meeting;
use nexus_contract::outbox::QueuedAction;
use nexus_contract::rights::AccessRequestView;
use nexus_contract::tasks::Task;
use nexus_rt::terminal::plain;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use crate::approval;
use crate::names::shown_name;
use crate::tasks::started_agent_name;

/// The maximum length of an item's title.
const TITLE_CHARS_MAX: usize = 160;
/// The characters to escape in a path segment. Colons are kept, so that ids stay readable.
const SEGMENT_ESCAPES: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~').remove(b':').remove(b'@');

/// The thing that an item is about.
#[derive(Debug, Clone, Copy)]
pub enum Subject<'a> {
    /// A permission request or a question.
    Approval(&'a ApprovalView),
    /// A request for access.
    AccessRequest(&'a AccessRequestView),
    /// A request for consent.
    Consent(&'a ConsentRequest),
    /// A meeting with a draft.
    Draft(&'a Meeting),
    /// A task.
    Task(&'a Task),
    /// A vote.
    Vote(&'a Decision),
    /// A worker that cannot start tasks.
    Worker(&'a PausedWorker),
    /// A problem of a repository.
    Repository(&'a RepositoryAlert),
    /// A machine that is refused, is stuck or has other data.
    Cluster(&'a str),
    /// A queued change that was not applied.
    Action(&'a QueuedAction),
    /// A change that an upgrade could not apply.
    Saved(&'a SavedChange),
    /// A store that is nearly full.
    Storage(&'a StorageWarning),
}

/// Returns the items that wait for `person`, worst first.
pub fn entries<'a>(pending: &'a Pending, person: &str) -> Vec<(Item, Subject<'a>)> {
    let approvals = pending.approvals.iter().map(|it| (approval_item(it), Subject::Approval(it)));
    let requests =
        pending.access_requests.iter().map(|it| (access_item(it), Subject::AccessRequest(it)));
    let drafts = pending.drafts.iter().map(|it| (draft_item(it), Subject::Draft(it)));
    let unanswered = pending.tasks.iter().filter(|it| !crate::outbox::is_answered(pending, it));
    let tasks = unanswered.filter_map(|it| {
        Some((Item { plan: plan_of(it, pending), ..task_item(it, person)? }, Subject::Task(it)))
    });
    let votes = pending.decisions.iter().map(|it| (vote_item(it), Subject::Vote(it)));
    let workers = pending.paused_workers.iter().map(|it| (worker_item(it), Subject::Worker(it)));
    let mut all: Vec<_> =
        approvals.chain(requests).chain(drafts).chain(tasks).chain(votes).chain(workers).collect();
    group_confirmations(&mut all);
    for alert in pending.repository_alerts.iter().filter(|alert| !alert.is_dismissed) {
        add_alert(&mut all, alert);
    }
    all.extend(pending.cluster_problems.iter().map(|it| (cluster_item(it), Subject::Cluster(it))));
    all.extend(pending.refused_actions.iter().map(|it| (action_item(it), Subject::Action(it))));
    all.extend(pending.saved_changes.iter().map(|it| (saved_item(it), Subject::Saved(it))));
    all.extend(pending.storage_warnings.iter().map(|it| (storage_item(it), Subject::Storage(it))));
    all.extend(pending.consent_requests.iter().map(|it| (consent_item(it), Subject::Consent(it))));
    sort(&mut all, |(item, _)| item);
    all
}

fn plan_of(task: &Task, pending: &Pending) -> Option<PlanOfItem> {
    let parent = task.parent.clone()?;
    let title = one_line(pending.plan_titles.get(&parent).map_or("", String::as_str));
    Some(PlanOfItem { parent, title, subtask: task.id.parse().ok()? })
}

/// Replaces the items of each agent's unconfirmed tasks with one. It has the key of the oldest, so
/// that further tasks do not notify people again.
fn group_confirmations(all: &mut Vec<(Item, Subject<'_>)>) {
    let mut by_author = BTreeMap::<&str, Vec<(Item, &Task)>>::new();
    for (item, subject) in std::mem::take(all) {
        if let Subject::Task(task) = subject
            && item.kind == ItemKind::Confirmation
            && !item.is_plan
            && !task.created_by.caller_kind().is_person()
        {
            by_author.entry(&task.created_by).or_default().push((item, task));
        } else {
            all.push((item, subject));
        }
    }
    for mut group in by_author.into_values() {
        group.sort_by_key(|(_, task)| task.id.parse::<u64>().ok());
        let Some((mut item, oldest)) = group.first().cloned() else { continue };
        if group.len() > 1 {
            let titles: Vec<_> = group.iter().map(|(item, _)| item.title.as_str()).collect();
            item.title = one_line(&titles.join("; "));
            item.link = format!("/#{}", item.key);
            item.plan = None;
            item.is_risky = group.iter().any(|(item, _)| item.is_risky);
            item.tasks = group.iter().map(|(_, task)| task.id.clone()).collect();
            let author = &oldest.created_by;
            let name =
                if oldest.updated_by == *author { oldest.updated_by_name.as_deref() } else { None };
            item.from = one_line(shown_name(author, name.unwrap_or_default()));
            item.from_id.clone_from(author);
        }
        all.push((item, Subject::Task(oldest)));
    }
}

/// Adds an alert in place of the items of its refused tasks. It takes the key of the oldest one, so
/// that further refusals do not notify people again.
fn add_alert<'a>(all: &mut Vec<(Item, Subject<'a>)>, alert: &'a RepositoryAlert) {
    let is_refused = |task: &Task| alert.refused.iter().any(|it| it.id == task.id);
    let replaced = all.extract_if(.., |it| matches!(it.1, Subject::Task(task) if is_refused(task)));
    let mut item = alert_item(alert);
    if let Some((oldest, _)) = replaced.min_by(|one, other| one.0.at.cmp(&other.0.at)) {
        item.link = format!("/#{}", oldest.key);
        item.key = oldest.key;
        item.at = oldest.at;
    }
    all.push((item, Subject::Repository(alert)));
}

/// Sorts items: risky ones first and warnings last, then by urgency, then the longest waiting. The
/// subtasks of a plan follow each other in their own order, at the place of the most urgent one.
pub fn sort<T>(rows: &mut [T], item_of: impl Fn(&T) -> &Item) {
    let rank = |item: &Item| (!item.is_risky, item.is_warning, urgency(item), item.at.clone());
    let mut most_urgent = BTreeMap::new();
    for item in rows.iter().map(&item_of) {
        let Some(plan) = &item.plan else { continue };
        let best = most_urgent.entry(plan.parent.clone()).or_insert_with(|| rank(item));
        *best = rank(item).min(best.clone());
    }
    rows.sort_by_cached_key(|row| {
        let item = item_of(row);
        let plan = item.plan.as_ref();
        let shared = plan.and_then(|plan| most_urgent.get(&plan.parent).cloned());
        (shared.unwrap_or_else(|| rank(item)), plan.map(|it| (it.parent.clone(), it.subtask)))
    });
}

/// Returns the kind by which an item is sorted. Unlike a result, an agent that asks or gives up
/// leaves its work undone.
fn urgency(item: &Item) -> ItemKind {
    match (item.kind, item.outcome) {
        (ItemKind::Review, Some(Outcome::Question)) => ItemKind::Question,
        (ItemKind::Review, Some(Outcome::GaveUp)) => ItemKind::Escalation,
        (kind, _) => kind,
    }
}

/// Returns the plan whose group begins with an item, given the item before it.
pub fn starting_plan<'a>(before: Option<&Item>, item: &'a Item) -> Option<&'a PlanOfItem> {
    let previous = before.and_then(|it| it.plan.as_ref()).map(|plan| &plan.parent);
    item.plan.as_ref().filter(|plan| previous != Some(&plan.parent))
}

/// Returns the key under which the log marks an alert as dismissed. The log never removes a mark on
/// request, so `occurrence` has to differ when the problem comes back.
pub fn dismissal_key(alert: &RepositoryAlert, occurrence: &str) -> String {
    format!("dismissed-{}-{}", alert_item(alert).key, hash(&format!("{} {occurrence}", alert.text)))
}

/// Returns the first line of a notification.
pub fn headline(item: &Item) -> String {
    let from = &item.from;
    let text = match item.headline() {
        Headline::NeedsApproval => format!("{from} needs approval"),
        Headline::HasQuestion => format!("{from} has a question"),
        Headline::MachinesDiffer => "The machines have different data".to_owned(),
        Headline::ActionWasRefused => "A queued change was not applied".to_owned(),
        Headline::ChangeWasSaved => format!("The upgrade could not apply a change from {from}"),
        Headline::WorkerCannotStartTasks => format!("{from} cannot start tasks"),
        Headline::RepositoryNeedsAttention => format!("Repository {from} needs attention"),
        Headline::StorageIsNearlyFull => "Storage is nearly full".to_owned(),
        Headline::ScheduleIsPaused | Headline::ScheduleMissedTime => {
            "A schedule creates no tasks".to_owned()
        }
        Headline::TaskNeedsPerson => "A task needs a person".to_owned(),
        Headline::PlanNeedsConfirmation => "A plan needs your confirmation".to_owned(),
        Headline::TasksNeedApproval(count) => {
            format!("{count} tasks from {from} need approval to start")
        }
        Headline::TaskNeedsApproval => "A task needs approval to start".to_owned(),
        Headline::RequestsAccess => format!("{from} requests access"),
        Headline::ChangeNeedsConsent => format!("A change from {from} needs your consent"),
        Headline::TaskIsInReview => "A task is ready for review".to_owned(),
        Headline::TaskMayBeUnfinished => "A task may be unfinished".to_owned(),
        Headline::HasAnswered => format!("{from} has answered"),
        Headline::GaveUp => format!("{from} gave up"),
        Headline::VoteIsOpen => "A vote is open".to_owned(),
        Headline::DraftNeedsOpinion => "A draft needs your opinion".to_owned(),
        Headline::Message => format!("Message from {from}"),
        Headline::TaskIsAssigned => "A task is assigned to you".to_owned(),
    };
    if item.is_risky { format!("High risk: {text}") } else { text }
}

/// Creates an item without a sender and a time. Its link opens it in the Inbox.
pub fn item(kind: ItemKind, key: String, title: &str) -> Item {
    let link = format!("/#{key}");
    let title = one_line(title);
    let from_id = String::new();
    let from = String::new();
    let at = String::new();
    Item {
        key,
        kind,
        is_risky: false,
        title,
        from_id,
        from,
        at,
        link,
        outcome: None,
        may_be_unfinished: false,
        is_worker: false,
        is_cluster: false,
        is_refused_action: false,
        is_saved_change: false,
        is_repository: false,
        is_storage: false,
        is_warning: false,
        is_plan: false,
        is_schedule: false,
        is_paused: false,
        tasks: Vec::new(),
        plan: None,
    }
}

/// Returns the key of an item. An id that does not fit into a key is replaced by its hash.
pub fn key(prefix: &str, id: &str) -> String {
    let is_plain = id.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
    if is_plain && id.len() <= 60 {
        format!("{prefix}-{id}")
    } else {
        format!("{prefix}-{}", hash(id))
    }
}

/// Returns the path of a page of the web UI.
pub fn link(parts: &[&str]) -> String {
    let part = |part: &&str| format!("/{}", utf8_percent_encode(part, SEGMENT_ESCAPES));
    let path: String = parts.iter().map(part).collect();
    if path.is_empty() { "/".to_owned() } else { path }
}

fn approval_item(request: &ApprovalView) -> Item {
    let key = key("approval", &request.id);
    if let Some(agent) = request.agent_of_action() {
        let question = approval::Action::of(request).map(|action| action.question);
        let title = question.as_deref().unwrap_or("Let it answer a colleague?");
        let from = one_line(agent);
        let at = request.asked_at.clone();
        return Item { from, at, ..item(ItemKind::Approval, key, title) };
    }
    let base = if request.tool == QUESTION_TOOL {
        let question = request.input.pointer("/questions/0/question").and_then(|it| it.as_str());
        item(ItemKind::Question, key, question.unwrap_or_default())
    } else {
        item(ItemKind::Approval, key, &approval::tool(request))
    };
    Item {
        is_risky: approval::looks_destructive(request),
        from_id: format!("{}:{}@{}", request.agent, request.session_id, request.device),
        from: one_line(shown_name(&request.agent, request.name.as_deref().unwrap_or_default())),
        at: request.asked_at.clone(),
        ..base
    }
}

fn access_item(request: &AccessRequestView) -> Item {
    let AccessRequestView { machine, by, access, folder } = request;
    let folder = folder.as_deref().unwrap_or_default();
    let key = key("access", &hash(&format!("{machine} {by} {}{folder}", access.as_str())));
    Item { from: one_line(machine), ..item(ItemKind::AccessRequest, key, access.as_str()) }
}

/// Returns the item of a request for consent. It leaves out the change, which may be a command.
fn consent_item(request: &ConsentRequest) -> Item {
    let base = item(ItemKind::Consent, key("consent", &request.id), &request.title);
    Item { from: one_line(&request.people.join(", ")), at: request.at.clone(), ..base }
}

fn draft_item(meeting: &Meeting) -> Item {
    let draft = meeting.proposal.as_ref();
    let key = key("draft", &format!("{}-{}", meeting.id, draft.map_or(0, |it| it.message_id)));
    Item {
        from_id: draft.map(|it| it.author.clone()).unwrap_or_default(),
        link: link(&["chat", "meetings", &meeting.id]),
        ..item(ItemKind::Draft, key, &meeting.topic)
    }
}

/// Returns the item of a task; `None` if the person is working on it already.
fn task_item(task: &Task, person: &str) -> Option<Item> {
    let work = task.board.as_ref();
    let (kind, prefix) = match task.situation() {
        Situation::Scheduled
        | Situation::Stalled
        | Situation::Paused
        | Situation::PausedByFailure => return schedule_item(task),
        Situation::Escalated | Situation::OverBudget => (ItemKind::Escalation, "escalation"),
        Situation::CannotStart => (ItemKind::Escalation, "stuck"),
        // It has no worker, and no agent is open.
        Situation::Ready if work.is_some_and(|work| work.confirmed) => {
            (ItemKind::Escalation, "no-agent")
        }
        // Otherwise, a task waits for a person before its start only to be confirmed.
        Situation::NeedsApproval
        | Situation::Waiting
        | Situation::Ready
        | Situation::SubtasksRunning
        | Situation::OnHold => (ItemKind::Confirmation, "confirmation"),
        Situation::PlanProposed => (ItemKind::Confirmation, "plan"),
        Situation::InReview
        | Situation::PartlyDone
        | Situation::UnclearEnding
        | Situation::Answered
        | Situation::Question
        | Situation::GaveUp => (ItemKind::Review, "review"),
        Situation::InProgress if task.updated_by == person => return None,
        Situation::ToDo | Situation::InProgress => (ItemKind::Assignment, "task"),
        Situation::Planning
        | Situation::Summarizing
        | Situation::Merging
        | Situation::Publishing
        | Situation::PullRequestOpen
        | Situation::Done
        | Situation::Reverted
        | Situation::Cancelled
        | Situation::Failed => return None,
    };
    // A comment leaves the key alone, and another submission changes it.
    let round = work.map(|work| {
        let commit = work.code.as_ref().and_then(|code| code.commit.as_deref()).unwrap_or_default();
        // A parent reaches a raised budget without another assignment.
        let budget =
            if task.plan.iter().any(|plan| plan.over_budget) { work.max_tokens } else { None };
        let budget = budget.map(|tokens| format!(" {tokens}")).unwrap_or_default();
        format!("{} {commit}{budget}", work.epoch)
    });
    let key = key(prefix, &format!("{}-{}", task.id, hash(&round.unwrap_or_default())));
    let owner = work.and_then(|work| work.owner.as_ref()).filter(|owner| owner.id != person);
    Some(Item {
        is_risky: work.is_some_and(|work| work.risk == Risk::High),
        from_id: owner.map(|owner| owner.id.clone()).unwrap_or_default(),
        from: owner.map(|owner| one_line(owner_name(work, owner))).unwrap_or_default(),
        at: task.updated_at.clone(),
        link: link(&["tasks", &task.id]),
        outcome: task.outcome(),
        may_be_unfinished: matches!(
            task.situation(),
            Situation::PartlyDone | Situation::UnclearEnding
        ),
        is_plan: task.has_proposal(),
        ..item(kind, key, &task.display_title())
    })
}

fn schedule_item(task: &Task) -> Option<Item> {
    let schedule = task.schedule.as_ref()?;
    let at = schedule.paused_at.as_ref().or(schedule.skips_from.as_ref())?.clone();
    let prefix = if schedule.paused { "schedule" } else { "stalled" };
    let key = key(prefix, &format!("{}-{}", task.id, hash(&at)));
    let base = item(ItemKind::Escalation, key, &task.display_title());
    let link = link(&["tasks", &task.id]);
    Some(Item { at, link, is_schedule: true, is_paused: schedule.paused, ..base })
}

fn owner_name<'a>(work: Option<&Work>, owner: &'a Participant) -> &'a str {
    let is_started = work.is_some_and(|work| work.started_on.is_some());
    if is_started { started_agent_name(owner) } else { shown_name(&owner.id, &owner.name) }
}

fn worker_item(PausedWorker { machine, why }: &PausedWorker) -> Item {
    let key = key("worker", &hash(&format!("{machine} {why}")));
    Item { from: one_line(machine), is_worker: true, ..item(ItemKind::Escalation, key, why) }
}

/// Returns the item of a problem. Its key ignores log indexes, which rise with each comparison.
fn cluster_item(problem: &str) -> Item {
    let words = problem.split([' ', ',']).filter(|word| word.parse::<u64>().is_err());
    let key = key("cluster", &hash(&words.collect::<String>()));
    Item { is_cluster: true, ..item(ItemKind::Escalation, key, problem) }
}

fn action_item(action: &QueuedAction) -> Item {
    let key = key("action", &hash(&format!("{} {}", action.id, action.queued_at)));
    let base = item(ItemKind::Escalation, key, &crate::outbox::summary(action));
    Item { is_refused_action: true, at: action.queued_at.clone(), ..base }
}

/// Returns the item of a saved change. Its key is marked as soon as the Inbox is shown, so it
/// differs from the key under which the log records a dismissal.
fn saved_item(change: &SavedChange) -> Item {
    let key = key("upgrade", &change.index.to_string());
    let title = if change.text.trim().is_empty() { &change.kind } else { &change.text };
    let base = item(ItemKind::Escalation, key, title);
    Item { is_saved_change: true, from: one_line(&change.from), at: change.at.clone(), ..base }
}

/// Returns the item of an alert. Its key ignores the text, which may differ with each retry.
fn alert_item(alert: &RepositoryAlert) -> Item {
    let task = alert.task.as_deref().unwrap_or_default();
    let key = key("repository", &hash(&format!("{} {} {task}", alert.repository, alert.key)));
    let base = item(ItemKind::Escalation, key, &alert.text);
    let is_warning = alert.can_be_dismissed();
    Item { from: one_line(&alert.repository), is_repository: true, is_warning, ..base }
}

/// Returns the item of a warning. A store that has become full notifies people again.
pub fn storage_item(warning: &StorageWarning) -> Item {
    let is_warning = warning.used < warning.limit;
    let key = key("storage", &hash(&format!("{} {} {is_warning}", warning.store, warning.subject)));
    Item { is_storage: true, is_warning, ..item(ItemKind::Escalation, key, &warning.text) }
}

fn vote_item(decision: &Decision) -> Item {
    let prefix = if decision.state == State::Voting { "vote" } else { "settle" };
    let key = key(prefix, &format!("{}-{}", decision.id, decision.round));
    item(ItemKind::Vote, key, &decision.question)
}

/// Returns the beginning of a text on one line.
pub fn one_line(text: &str) -> String {
    let start = nexus_text::truncate(text.trim(), TITLE_CHARS_MAX);
    plain(&start).split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Returns a short hash that is the same on all nodes.
fn hash(text: &str) -> String {
    format!("{:08x}", crc32c::crc32c(text.as_bytes()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn task(id: &str, stage: &str, risk: &str, updated_by: &str) -> Task {
        let work = json!({"criteria": [], "risk": risk, "epoch": 1, "seconds": 0});
        let task = json!({
            "id": id, "title": "A\n\u{202e}b", "status": "running", "progress": 0, "board": work,
            "stage": stage,
            "created_at": "", "created_by": "", "updated_at": id, "updated_by": updated_by,
        });
        serde_json::from_value(task).unwrap()
    }

    #[test]
    fn risky_items_come_first_and_own_work_is_left_out() {
        let approval = json!({
            "id": "a/b", "device": "desk", "agent": "codex", "session_id": "s", "tool": "shell",
            "asked_at": "9",
        });
        let pending = Pending {
            approvals: vec![serde_json::from_value(approval).unwrap()],
            tasks: vec![
                task("1", "in_progress", "low", "person:ben"),
                task("2", "in_progress", "low", "person:ann"),
                task("4", "review", "low", ""),
                task("3", "review", "low", ""),
                task("5", "pending_approval", "high", ""),
            ],
            ..Pending::default()
        };
        let items: Vec<_> = entries(&pending, "person:ann").into_iter().map(|it| it.0).collect();
        let links: Vec<_> = items.iter().map(|item| item.link.as_str()).collect();
        let approval = format!("/#approval-{}", hash("a/b"));
        assert_eq!(links, ["/tasks/5", &approval, "/tasks/3", "/tasks/4", "/tasks/1"]);
        assert_eq!(headline(&items[0]), "High risk: A task needs approval to start");
        assert_eq!(items[0].title, "A b");
    }

    #[test]
    fn questions_come_before_results_and_warnings_after_them() {
        let review =
            |key: &str, outcome| Item { outcome, ..item(ItemKind::Review, key.into(), "") };
        let alert = |key: &str, is_stuck| Item {
            key: key.to_owned(),
            ..alert_item(&RepositoryAlert { is_stuck, ..RepositoryAlert::default() })
        };
        let mut items = [
            alert("warning", false),
            review("result", None),
            alert("stuck", true),
            review("question", Some(Outcome::Question)),
        ];
        sort(&mut items, |item| item);
        assert_eq!(items.map(|item| item.key), ["question", "stuck", "result", "warning"]);
    }

    #[test]
    fn subtasks_of_a_plan_stay_together_in_their_order() {
        let of_plan = |id, stage, at: &str| Task {
            parent: Some("1".to_owned()),
            updated_at: at.to_owned(),
            ..task(id, stage, "low", "")
        };
        let tasks = vec![
            of_plan("10", "escalated", "1"),
            task("3", "review", "low", ""),
            of_plan("9", "review", "8"),
            of_plan("5", "review", "9"),
        ];
        let plan_titles = [("1".to_owned(), "Coupons".to_owned())].into();
        let pending = Pending { tasks, plan_titles, ..Pending::default() };
        let items: Vec<_> = entries(&pending, "person:ann").into_iter().map(|it| it.0).collect();
        let links: Vec<_> = items.iter().map(|item| item.link.as_str()).collect();
        assert_eq!(links, ["/tasks/5", "/tasks/9", "/tasks/10", "/tasks/3"]);
        assert_eq!(starting_plan(None, &items[0]).unwrap().title, "Coupons");
        assert_eq!(starting_plan(Some(&items[0]), &items[1]), None);
    }

    #[test]
    fn repository_alert_keeps_its_key_when_its_text_changes() {
        let item = |parts: [&str; 3]| {
            let [repository, key, text] = parts.map(str::to_owned);
            alert_item(&RepositoryAlert { repository, key, text, ..RepositoryAlert::default() })
        };
        let first = item(["shop", "origin/main", "timeout after 30 s"]);
        assert_eq!(first.key, item(["shop", "origin/main", "timeout after 31 s"]).key);
        assert_ne!(first.key, item(["blog", "origin/main", "timeout after 30 s"]).key);
        assert_eq!(headline(&first), "Repository shop needs attention");
    }

    #[test]
    fn dismissal_covers_one_text_and_one_occurrence() {
        let mark = |text: &str, occurrence: &str| {
            let alert = RepositoryAlert { text: text.to_owned(), ..RepositoryAlert::default() };
            dismissal_key(&alert, occurrence)
        };
        assert_ne!(mark("on desk", "1"), mark("on lap", "1"));
        assert_ne!(mark("on desk", "1"), mark("on desk", "2"));
    }

    #[test]
    fn unconfirmed_tasks_of_one_agent_are_one_item() {
        let by =
            |id, author: &str| Task { created_by: author.into(), ..task(id, "ready", "low", "") };
        let items = |tasks: Vec<Task>| -> Vec<Item> {
            let pending = Pending { tasks, ..Pending::default() };
            entries(&pending, "person:ann").into_iter().map(|it| it.0).collect()
        };
        let all = items(vec![by("10", "codex:a"), by("8", "codex:a"), by("9", "codex:b")]);
        let ids: Vec<_> = all.iter().map(|item| item.tasks.join(" ")).collect();
        assert_eq!(ids, ["8 10", ""]);
        assert!(headline(&all[0]).starts_with("2 tasks from "));
        assert_eq!(all[0].key, items(vec![by("8", "codex:a")])[0].key);
        assert_eq!(items(vec![by("1", "person:ann"), by("2", "person:ann")]).len(), 2);
    }

    #[test]
    fn proposed_plan_is_a_confirmation() {
        let plan = json!({"phase": "proposed", "revision": 1, "done": 0, "total": 5});
        let plan = serde_json::from_value(plan).unwrap();
        let situation = Some(Situation::PlanProposed);
        let item =
            task_item(&Task { plan, situation, ..task("1", "review", "low", "") }, "person:ann")
                .unwrap();
        assert_eq!([headline(&item), item.link], ["A plan needs your confirmation", "/tasks/1"]);
    }

    #[test]
    fn long_title_ends_in_an_ellipsis() {
        let title = one_line(&"ü".repeat(1 << 20));
        assert!(title.ends_with('…') && title.chars().count() == TITLE_CHARS_MAX + 1);
    }
}
