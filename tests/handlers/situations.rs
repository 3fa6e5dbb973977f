//! A task that waits for a person is in that person's Inbox, and the board agrees.

use std::collections::BTreeSet;

use nexus_contract::board::{Situation, Wait};
use nexus_contract::tasks::Task;
use nexus_domain::testing::Sequence;
use nexus_domain::{MemoryStore, clock, limits, tasks};
use nexus_node_format::inbox::{Subject, entries};
use nexus_node_tools::work::tasks::overview::{self, Filter};
use nexus_node_tools::work::tasks::standing::Standing;
use nexus_node_tools::work::tasks::{BoardView, pending, to_task};

use crate::gallery::exhibits;

const PEOPLE: [&str; 4] = ["person:pia", "person:0", "person:1", "person:new"];
/// The time after a state's last entry at which it is looked at, so that schedules are overdue.
const DAY_MILLIS: u64 = 86_400_000;

/// Returns whether nothing but a person can move a task on, judged by its JSON alone.
fn needs(task: &Task, person: &str) -> bool {
    let work = task.board.clone().unwrap_or_default();
    let is_own = work.owner.is_some_and(|owner| owner.id == person);
    match task.situation() {
        Situation::Stalled
        | Situation::PausedByFailure
        | Situation::NeedsApproval
        | Situation::CannotStart
        | Situation::OverBudget
        | Situation::Escalated => true,
        Situation::PlanProposed
        | Situation::InReview
        | Situation::PartlyDone
        | Situation::UnclearEnding
        | Situation::Answered
        | Situation::Question
        | Situation::GaveUp => {
            let wait = work.waiting_for.as_deref();
            !matches!(wait, Some(Wait::FirstReview { machine: Some(_), .. }))
                && !is_own
                && work.approver.is_none_or(|approver| approver.id == person)
        }
        Situation::InProgress => is_own && task.updated_by != person,
        Situation::ToDo
        | Situation::Scheduled
        | Situation::Paused
        | Situation::Waiting
        | Situation::Ready
        | Situation::Planning
        | Situation::SubtasksRunning
        | Situation::Summarizing
        | Situation::OnHold
        | Situation::Merging
        | Situation::Publishing
        | Situation::PullRequestOpen
        | Situation::Done
        | Situation::Reverted
        | Situation::Cancelled
        | Situation::Failed => false,
    }
}

/// Returns the ids of the tasks that have an item in a person's Inbox.
fn in_inbox(view: &BoardView<'_>, person: &str) -> BTreeSet<String> {
    let pending = pending::tasks_for(view, person).unwrap();
    assert!(!pending.more_tasks);
    let mut ids = BTreeSet::new();
    for (item, subject) in entries(&pending, person) {
        let Subject::Task(task) = subject else { panic!("{item:?} is about no task") };
        ids.extend(item.tasks.into_iter().chain([task.id.clone()]));
    }
    ids
}

/// Checks every task of a state, and returns their situations.
fn check(name: &str, state: &MemoryStore) -> Vec<Situation> {
    let view = BoardView::at(state, clock::clock(state).unwrap().at + DAY_MILLIS);
    let inboxes = PEOPLE.map(|person| in_inbox(&view, person));
    let board = overview::board(&view, &Filter::default()).unwrap();
    let mut situations = Vec::new();
    for row in tasks::list(state, None, None, limits::TASKS_LIST_MAX).unwrap().tasks {
        let task = to_task(&view, &row).unwrap();
        let standing = Standing::of(&view, &row).unwrap();
        let place = format!("{name}: task {} with {standing:?}", task.id);
        assert_eq!(task.situation, Some(standing.situation), "{place}");
        assert_eq!(board.blocked.contains(&task.id), standing.is_blocked(), "{place}");
        for (person, inbox) in PEOPLE.into_iter().zip(&inboxes) {
            let is_in_hand = task.situation() == Situation::InProgress && task.updated_by == person;
            let is_listed = inbox.contains(&task.id);
            assert_eq!(is_listed, standing.waits_for.includes(person) && !is_in_hand, "{place}");
            assert!(is_listed || !needs(&task, person), "{place} is not in the Inbox of {person}");
        }
        situations.push(standing.situation);
    }
    situations
}

#[test]
fn gallery_has_every_situation_in_the_right_inboxes() {
    let seen = exhibits().into_iter().flat_map(|it| check(&it.name, &it.state));
    assert_eq!(seen.collect::<BTreeSet<_>>(), BTreeSet::from(Situation::ALL));
}

#[test]
fn task_that_waits_for_a_person_is_in_their_inbox() {
    let mut seen = BTreeSet::new();
    for seed in 1..=10 {
        let mut sequence = Sequence::new(seed);
        for round in 0..40 {
            sequence.by_ref().take(50).for_each(drop);
            seen.extend(check(&format!("seed {seed}, round {round}"), sequence.state()));
        }
    }
    let waiting = [Situation::NeedsApproval, Situation::InReview, Situation::Escalated];
    assert!(waiting.iter().all(|it| seen.contains(it)), "{seen:?}");
}
