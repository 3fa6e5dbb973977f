//! Every offered action succeeds, and every action that succeeds was offered.

use std::collections::{BTreeMap, BTreeSet};

use nexus_domain::command::board::{Evidence, Move, TimeSpec};
use nexus_domain::command::{BoardCommand, Command};
use nexus_domain::tasks::{self, Action, Person, Task, Workflow};
use nexus_domain::testing::{self, Sequence};
use nexus_domain::{
    Actor, Entry, Event, MemoryStore, NodeId, Overlay, Rejection, RequestId, apply, cluster,
    conversations, people,
};

use crate::tests_folder;

/// The number of entries of each script that are tried. The long ones repeat a command.
const SCRIPT_ENTRIES_MAX: usize = 150;

/// Returns an action with valid arguments.
fn valid(action: Action, work: &Workflow) -> Move {
    match action {
        Action::Confirm => Move::Confirm,
        Action::Claim => Move::Claim,
        Action::Renew => Move::Renew,
        Action::Submit => {
            Move::Submit(Evidence { output: "12 pass".into(), ..Evidence::default() })
        }
        Action::Release => Move::Release,
        Action::Accept => Move::Accept,
        Action::Return => Move::Return,
        Action::Reopen => Move::Reopen,
        Action::Assign => {
            Move::Assign { owner: None, tokens_max: work.tokens_max.map(|_| u64::MAX) }
        }
        Action::Depend => Move::Depend(Vec::new()),
        Action::Promise => {
            Move::Promise { by: None, at: Some(TimeSpec { millis: 60_000, is_from_now: true }) }
        }
        Action::Decline => Move::Decline,
        Action::Cancel => Move::Cancel,
    }
}

/// The state after an entry.
struct Moment<'a> {
    state: &'a MemoryStore,
    last: &'a Entry,
}

impl Moment<'_> {
    /// Applies an action to an overlay, and discards that.
    fn attempt(&self, task: &Task, by: &str, node: NodeId, what: Move) -> Result<(), Rejection> {
        let text = "for a good reason".into();
        let command = Command::Board(BoardCommand::Move {
            task: task.id,
            epoch: None,
            text,
            what,
            revision: None,
        });
        let mut entry = self.last.clone();
        entry.index += 1;
        entry.stamp.node = node;
        entry.proposal.request = RequestId::Client("attempt".into());
        entry.proposal.version = nexus_domain::STATE_VERSION;
        entry.proposal.not_after = u64::MAX;
        entry.proposal.actor = Actor::Caller(by.into());
        entry.proposal.command = command;
        apply(&mut Overlay::new(self.state), &entry, &mut Vec::new()).unwrap().map(drop)
    }

    /// Returns a caller's machine, if that is still a member.
    fn home(&self, id: &str) -> Option<NodeId> {
        let home = conversations::caller_row(self.state, id).unwrap()?.home;
        cluster::member(self.state, home).unwrap().map(|_| home)
    }
}

/// The outcomes of all attempts.
#[derive(Default)]
struct Tally {
    succeeded: BTreeSet<String>,
    /// The first example of each kind of fault.
    faults: BTreeMap<String, String>,
}

impl Tally {
    fn try_log(&mut self, name: &str, log: impl Iterator<Item = Entry>) {
        let mut state = MemoryStore::default();
        let mut persons = BTreeSet::new();
        for entry in log {
            if let Actor::Caller(id) = &entry.proposal.actor
                && people::is_person(id)
            {
                persons.insert(id.clone());
            }
            let mut overlay = Overlay::new(&state);
            let mut events = Vec::new();
            apply(&mut overlay, &entry, &mut events).unwrap().ok();
            let changes = overlay.into_changes();
            state.absorb(changes);
            let moment = Moment { state: &state, last: &entry };
            for event in events {
                let Event::Task { id } = event else { continue };
                let Some(task) = tasks::task(&state, id).unwrap() else { continue };
                self.try_task(&format!("{name} at {}", entry.index), &moment, &task, &persons);
            }
        }
    }

    fn try_task(&mut self, place: &str, at: &Moment<'_>, task: &Task, persons: &BTreeSet<String>) {
        let Some(work) = &task.workflow else { return };
        let for_someone = tasks::offered_actions(at.state, task, None).unwrap();
        for id in persons {
            let Some(node) = at.home(id) else { continue };
            for action in tasks::offered_actions(at.state, task, Some(Person { id, node })).unwrap()
            {
                assert!(for_someone.contains(&action), "{place}: {action:?} is only for {id}");
                self.record(place, action, at.attempt(task, id, node, valid(action, work)));
            }
        }
        for action in for_someone {
            let is_for_owner =
                [Action::Claim, Action::Renew, Action::Submit, Action::Release].contains(&action);
            let asked = if action == Action::Decline { work.promise.as_ref() } else { None };
            let owner = if is_for_owner { work.owner.as_ref() } else { None };
            let named = asked.map(|it| &it.by).or(owner);
            // An agent's token may lack a permission, which the list does not promise.
            if let Some(by) = named.filter(|id| nexus_domain::tokens::token_of(id).is_none())
                && let Some(node) = at.home(by)
            {
                self.record(place, action, at.attempt(task, by, node, valid(action, work)));
            }
        }
    }

    fn record(&mut self, place: &str, action: Action, outcome: Result<(), Rejection>) {
        match outcome {
            Ok(()) => drop(self.succeeded.insert(format!("{action:?}"))),
            Err(refusal) => {
                let kind = format!("{action:?}: {refusal}").replace(char::is_numeric, "");
                self.faults.entry(kind).or_insert_with(|| place.to_owned());
            }
        }
    }

    fn check(self) {
        assert!(self.faults.is_empty(), "offered, but refused: {:#?}", self.faults);
        assert_eq!(self.succeeded.len(), Action::ALL.len(), "{:?}", self.succeeded);
    }
}

#[test]
fn every_offered_action_succeeds() {
    let mut tally = Tally::default();
    for seed in 1..=12 {
        tally.try_log(&format!("seed {seed}"), Sequence::new(seed).take(2_000));
    }
    for (name, script) in nexus_script::scripts(&tests_folder().join("scripts")).unwrap() {
        let (family, _) = name.split_once('/').unwrap();
        if !["board", "changes", "consent", "profiles", "promises", "repos"].contains(&family) {
            continue;
        }
        let log = nexus_script::log(&script).unwrap();
        tally.try_log(&name, log.into_iter().take(SCRIPT_ENTRIES_MAX));
    }
    tally.check();
}

/// Such a task may be queued again, but that is not offered: it would conflict again.
fn is_escalated_by_conflict(state: &MemoryStore, task: Option<&Task>) -> bool {
    use tasks::StepKind::{Conflicted, Submitted};
    task.filter(|task| task.stage() == tasks::Stage::Escalated).is_some_and(|task| {
        let mut kinds = tasks::steps(state, task.id).map(|step| step.unwrap().kind);
        kinds.find(|kind| matches!(kind, Conflicted | Submitted)) == Some(Conflicted)
    })
}

#[test]
fn every_applied_action_was_offered() {
    let mut applied = 0;
    for seed in (1..8).step_by(2) {
        let mut state = MemoryStore::default();
        for entry in Sequence::new(seed).take(1_500) {
            let batch = std::slice::from_ref(&entry);
            let Command::Board(BoardCommand::Move { task, what, .. }) = &entry.proposal.command
            else {
                testing::apply_batch(&mut state, batch).unwrap();
                continue;
            };
            let before = tasks::task(&state, *task).unwrap();
            let offered = before.as_ref().map(|it| tasks::offered_actions(&state, it, None));
            let would_conflict =
                *what == Move::Accept && is_escalated_by_conflict(&state, before.as_ref());
            testing::apply_batch(&mut state, batch).unwrap();
            // A refused or repeated command changes nothing.
            if before != tasks::task(&state, *task).unwrap() && !would_conflict {
                let offered = offered.unwrap().unwrap();
                assert!(offered.contains(&Action::from(what)), "seed {seed}: {entry:?}");
                applied += 1;
            }
        }
    }
    assert!(applied > 0, "no action was applied");
}
