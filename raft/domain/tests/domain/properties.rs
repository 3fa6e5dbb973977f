//! Properties of every log: invariants, batch borders, retries, and arbitrary input.

use nexus_domain::command::{BoardCommand, DueKind, Origin};
use nexus_domain::testing::{self, Random, Sequence};
use nexus_domain::{
    Actor, ClusterCommand, Command, Direction, Entry, KeyRange, MemoryStore, NodeId, Overlay, Read,
    Rejection, Reply, RequestId, SystemCommand, apply, cluster, codec, conversations, digest, due,
    invariants, tasks,
};
use proptest::prelude::*;

use crate::common;

/// The number of random logs per test; `PROPTEST_CASES` overrides it.
const CASES: u32 = 24;

/// The seeds of the logs in which everything must happen at least once.
const SEEDS: std::ops::Range<u64> = 7..28;

/// The commands that must be done in them.
const DONE: [&str; 136] = [
    "pause_work",
    "resume_work",
    "consent_trust",
    "consent_answer",
    "consent_trust_person",
    "consent_ask_head",
    "consent_accept_head",
    "bus_arrive",
    "bus_depart",
    "bus_open",
    "bus_close",
    "bus_send",
    "bus_acknowledge",
    "started",
    "clock_step",
    "fire",
    "invite",
    "admit",
    "describe",
    "remove",
    "voters",
    "appoint",
    "hold_key",
    "replace_authority",
    "set_timing",
    "register",
    "set_profile",
    "chat_send",
    "chat_take",
    "burn",
    "withdraw",
    "transition",
    "report",
    "listen",
    "nodes",
    "chat_prune",
    "chat_clear",
    "project_sync",
    "project_update",
    "project_rename",
    "project_delete",
    "asset_put",
    "asset_delete",
    "upload_begin",
    "upload_chunk",
    "upload_abandon",
    "asset_commit",
    "set_quota",
    "doc_sync",
    "doc_delete",
    "strategy_update",
    "meeting_start",
    "meeting_end",
    "meeting_archive",
    "meeting_reopen",
    "meeting_join",
    "meeting_leave",
    "meeting_post",
    "meeting_draft",
    "meeting_stance",
    "meeting_told",
    "meeting_convene",
    "meeting_change_members",
    "meeting_take_turn",
    "task_create",
    "task_update",
    "task_cancel",
    "mail_send",
    "mail_reply",
    "mail_take",
    "mail_mark_shown",
    "mail_prompted",
    "appear",
    "replace_session",
    "set_turn_limit",
    "agents_allow",
    "agents_permit",
    "agents_allow_for",
    "agents_deny",
    "approval_ask",
    "approval_answer",
    "approval_close",
    "run_began",
    "run_ended",
    "session_move",
    "room_enter",
    "room_gates",
    "board_create",
    "board_move",
    "board_saw",
    "board_limit",
    "board_rest",
    "board_edit",
    "board_start",
    "board_schedule",
    "board_comment",
    "repo_add",
    "repo_remove",
    "repo_set_agents",
    "repo_move_head",
    "repo_push_result",
    "repo_set_origin",
    "repo_report",
    "repo_rescued",
    "repo_pause",
    "repo_unpause",
    "notification_add",
    "notification_remove",
    "notification_seen",
    "notification_claim",
    "notification_record",
    "notification_visit",
    "repo_follow",
    "repo_set_stuck",
    "repo_purge",
    "repo_keep_copy",
    "profile_add",
    "profile_set",
    "profile_trust",
    "profile_remove",
    "mention_claim",
    "mention_answer",
    "mention_fail",
    "token_create",
    "token_revoke",
    "token_listen",
    "token_bind_process",
    "decision_open",
    "decision_vote",
    "decision_settle",
    "decision_reopen",
    "reminder_set",
    "reminder_cancel",
    "principle_learn",
    "principle_pin",
    "principle_retire",
];

/// The codes of refusals that must occur in them.
const REFUSED: [&str; 8] = [
    "request_expired",
    "conflict",
    "not_here",
    "too_late",
    "invalid_arguments",
    "not_found",
    "forbidden",
    "busy",
];

/// The timers that must find something to do in them.
const FIRED: [DueKind; 20] = [
    DueKind::Invite,
    DueKind::Requests,
    DueKind::Removal,
    DueKind::Upload,
    DueKind::Sweep,
    DueKind::Reminder,
    DueKind::MeetingCleanup,
    DueKind::Task,
    DueKind::Unread,
    DueKind::Watch,
    DueKind::Turns,
    DueKind::Chat,
    DueKind::Closed,
    DueKind::Retention,
    DueKind::NodeDown,
    DueKind::Approval,
    DueKind::AssignTasks,
    DueKind::Decision,
    DueKind::Alarm,
    DueKind::Failover,
];

/// A failure prints its seeds, which repeat it; a file of seeds would go stale.
fn config() -> ProptestConfig {
    ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(CASES) }
}

/// Applies entries in batches with random borders.
fn run(entries: &[Entry], borders: u64) -> (MemoryStore, Vec<Result<Reply, Rejection>>) {
    let mut store = MemoryStore::default();
    let mut outcomes = Vec::new();
    for batch in testing::batches(entries, borders) {
        outcomes.extend(testing::apply_batch(&mut store, batch).unwrap());
    }
    (store, outcomes)
}

/// Applies one entry as a batch of its own; returns its answer, and whether the content is
/// unchanged.
fn apply_one(store: &mut MemoryStore, entry: &Entry) -> (Result<Reply, Rejection>, bool) {
    let before = digest::read(store).unwrap().content;
    let mut outcomes = testing::apply_batch(store, std::slice::from_ref(entry)).unwrap();
    (outcomes.pop().unwrap(), digest::read(store).unwrap().content == before)
}

/// Returns an entry like another one, with a command that gets as far as its family.
fn following(last: &Entry, node: NodeId, actor: Actor, command: Command) -> Entry {
    let mut entry = last.clone();
    entry.index = last.index + 1;
    entry.stamp.node = node;
    let proposal = &mut entry.proposal;
    proposal.request = RequestId::Client(format!("after-{}", last.index));
    proposal.version = nexus_domain::STATE_VERSION;
    proposal.not_after = u64::MAX;
    proposal.actor = actor;
    proposal.command = command;
    entry
}

/// Any change that makes a task assignable sets the timer: without one, a scheduler run finds
/// nothing.
#[test]
fn no_task_is_overlooked() {
    let mut looks = 0;
    for seed in (1..20).step_by(2) {
        let mut sequence = Sequence::new(seed);
        for _ in 0..1_500 {
            let last = sequence.next().unwrap();
            let mut state = Overlay::new(sequence.state());
            let is_set = due::first(&state).unwrap().is_some_and(|first| first.due == 0);
            if is_set || tasks::in_stage(&state, tasks::Stage::Ready).next().is_none() {
                continue;
            }
            // This changes nothing, but sets the timer.
            let node = cluster::members(&state).unwrap()[0].id;
            let is_over_budget = tasks::worker_configs(&state)
                .unwrap()
                .get(&node)
                .is_some_and(|it| it.is_over_budget);
            let rest = following(
                &last,
                node,
                Actor::Node,
                Command::Board(BoardCommand::SetOverBudget(is_over_budget)),
            );
            apply(&mut state, &rest, &mut Vec::new()).unwrap().unwrap();
            let due::Due { due, kind, id, generation } = due::first(&state).unwrap().unwrap();
            let fire = Command::System(SystemCommand::Fire { due, kind, id, generation });
            let fired =
                apply(&mut state, &following(&rest, node, Actor::Node, fire), &mut Vec::new());
            assert_eq!(fired.unwrap(), Ok(Reply::Fired { changed: 0 }), "seed {seed}: {last:?}");
            looks += 1;
        }
        assert_eq!(invariants::check(sequence.state()).unwrap(), [""; 0], "seed {seed}");
    }
    assert!(looks > 1_000, "only {looks} looks");
}

#[test]
fn generated_sequences_are_not_trivial() {
    let mut kinds = std::collections::BTreeMap::<(&str, &str), u32>::new();
    for seed in SEEDS {
        let entries = testing::entries(seed, 6_000);
        assert_eq!(entries.len(), 6_000, "the sequence's own state failed");
        let (store, outcomes) = run(&entries, 1);
        for (entry, outcome) in entries.iter().zip(&outcomes) {
            let code = outcome.as_ref().map_or_else(Rejection::code, |_| "done");
            *kinds.entry((entry.proposal.command.kind(), code)).or_default() += 1;
        }
        assert_eq!(digest::history(&store).unwrap().len(), (6_001 / 64));
    }
    println!("{kinds:#?}");
    for kind in DONE {
        assert!(kinds.contains_key(&(kind, "done")), "no {kind} was done: {kinds:#?}");
    }
    let codes = kinds.keys().map(|(_, code)| *code).collect::<std::collections::BTreeSet<_>>();
    for code in REFUSED {
        assert!(codes.contains(code), "nothing was refused as {code}: {codes:?}");
    }
    assert!(!codes.contains("internal"), "{kinds:#?}");
}

#[test]
fn generated_timers_have_effects() {
    let mut fired = std::collections::BTreeSet::new();
    for seed in SEEDS {
        let entries = testing::entries(seed, 6_000);
        let (_, outcomes) = run(&entries, 1);
        for (entry, outcome) in entries.iter().zip(&outcomes) {
            if let Command::System(SystemCommand::Fire { kind, .. }) = entry.proposal.command
                && matches!(outcome, Ok(Reply::Fired { changed: 1.. }))
            {
                fired.insert(kind);
            }
        }
    }
    for kind in FIRED {
        assert!(fired.contains(&kind), "no timer of {kind:?} found anything to do: {fired:?}");
    }
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn invariants_hold_after_every_entry(seed: u64) {
        let mut store = MemoryStore::default();
        for entry in Sequence::new(seed).take(300) {
            let _answered = apply_one(&mut store, &entry);
            let found = invariants::check(&store).unwrap();
            prop_assert!(found.is_empty(), "after {entry:?}: {found:#?}");
        }
    }

    #[test]
    fn batch_boundaries_do_not_affect_the_state(seed: u64, first: u64, second: u64) {
        let entries = testing::entries(seed, 400);
        let (one, answers) = run(&entries, first);
        let (other, others) = run(&entries, second);
        prop_assert_eq!(answers, others);
        prop_assert_eq!(digest::read(&one).unwrap(), digest::recompute(&one).unwrap());
        prop_assert!(one == other, "the rows differ");
    }

    #[test]
    fn a_refusal_changes_no_content(seed: u64) {
        let mut store = MemoryStore::default();
        for entry in Sequence::new(seed).take(400) {
            let (outcome, same) = apply_one(&mut store, &entry);
            prop_assert!(outcome.is_ok() || same, "{entry:?} gave {outcome:?}");
        }
    }

    #[test]
    fn a_repeated_request_changes_nothing_and_answers_the_same(seed: u64, retry: u64) {
        let entries = testing::entries(seed, 400);
        let mut store = MemoryStore::default();
        let mut random = Random::new(retry);
        let mut repeated = 0;
        for entry in &entries {
            let (first, _) = apply_one(&mut store, entry);
            // Refusals that leave the request id free are decided again; everything else comes from
            // the record.
            let kept = !matches!(
                first,
                Err( Rejection::NotHere { .. }
                    | Rejection::Forbidden { .. }
                    | Rejection::Invalid { .. })
            );
            if kept && random.chance(50) {
                let mut again = entry.clone();
                again.index += 100_000;
                again.stamp.tick += random.below(1_000);
                let (second, same) = apply_one(&mut store, &again);
                prop_assert!(same, "{entry:?} had a second effect: {second:?}");
                let expired = second == Err(Rejection::RequestExpired);
                prop_assert!(first == second || expired, "{entry:?}: {first:?}, {second:?}");
                repeated += 1;
            }
        }
        prop_assert!(repeated > 50, "only {repeated} were repeated");
    }

    #[test]
    fn arbitrary_team_commands_are_answered(
        seed: u64, commands in proptest::collection::vec(common::team::command(), 60),
    ) {
        let mut entries = testing::entries(seed, 200);
        let (mut store, _) = run(&entries, seed);
        let mut entry = entries.pop().unwrap();
        let mut random = Random::new(seed);
        let callers = conversations::list(&store, 100).unwrap();
        for command in commands {
            let caller = random.one(&callers).unwrap();
            let is_called = command.origin() == Origin::Caller;
            let actor = if is_called { Actor::Caller(caller.id.clone()) } else { Actor::Node };
            entry = following(&entry, caller.home, actor, command);
            let (outcome, same) = apply_one(&mut store, &entry);
            prop_assert!(outcome.is_ok() || same, "{entry:?} gave {outcome:?}");
            let kept = outcome.as_ref().map_or_else(codec::encode_value, codec::encode_value);
            prop_assert!(kept.len() <= nexus_domain::limits::OUTCOME_BYTES_MAX, "{outcome:?}");
            let found = invariants::check(&store).unwrap();
            prop_assert!(found.is_empty(), "after {entry:?}: {found:#?}");
        }
    }

    #[test]
    fn arbitrary_commands_are_answered(
        seed: u64, hostile in proptest::collection::vec(common::entry(), 1..60),
    ) {
        let mut store = MemoryStore::default();
        let mut entries = testing::entries(seed, 60);
        entries.extend(hostile);
        for entry in &entries {
            let (outcome, same) = apply_one(&mut store, entry);
            prop_assert!(outcome.is_ok() || same, "{entry:?} gave {outcome:?}");
            let found = invariants::check(&store).unwrap();
            prop_assert!(found.is_empty(), "after {entry:?}: {found:#?}");
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn encoding_round_trips(entry in common::entry()) {
        let bytes = codec::encode_entry(&entry.stamp, &entry.proposal);
        let decoded = codec::decode_entry(entry.index, &bytes);
        let stamped = codec::stamp_proposal(&entry.stamp, &codec::encode_proposal(&entry.proposal));
        if bytes.len() <= nexus_domain::limits::ENTRY_BYTES_MAX {
            prop_assert_eq!(decoded, Ok(entry.clone()));
            prop_assert_eq!(stamped.as_ref(), Ok(&bytes));
        } else {
            prop_assert_eq!(stamped, Err(codec::DecodeError::TooLarge));
            prop_assert_eq!(decoded, Err(codec::DecodeError::TooLarge));
        }
        let mut longer = codec::encode_proposal(&entry.proposal);
        longer.push(0);
        prop_assert!(codec::decode_proposal(&longer).is_err());
    }

    #[test]
    fn any_bytes_are_refused_or_read(bytes in proptest::collection::vec(any::<u8>(), 0..300)) {
        for version in 0..3 {
            let mut framed = vec![version];
            framed.extend_from_slice(&bytes);
            let _refused = codec::decode_proposal(&framed).is_err();
            let _refused = codec::decode_entry(1, &framed).is_err();
        }
    }

    #[test]
    fn damaged_entries_are_refused_or_read(
        entry in common::entry(), offset: proptest::sample::Index, value: u8,
    ) {
        let mut bytes = codec::encode_entry(&entry.stamp, &entry.proposal);
        let offset = offset.index(bytes.len());
        bytes[offset] = value;
        if let Ok(read) = codec::decode_entry(entry.index, &bytes) {
            // Whatever can be read is in canonical form.
            prop_assert_eq!(codec::encode_entry(&read.stamp, &read.proposal), bytes);
        }
    }
}

/// Recorded answers are within the limit that keeps the table of request ids small.
#[test]
fn kept_answers_are_small() {
    let mut store = MemoryStore::default();
    let mut entry = Sequence::new(3).next().unwrap();
    apply_one(&mut store, &entry).0.unwrap();
    let RequestId::Node { node, boot, .. } = entry.proposal.request else { panic!("{entry:?}") };
    entry.index += 1;
    entry.proposal.request = RequestId::Node { node, boot, counter: 1_000 };
    let id = "ü".repeat(20_000);
    entry.proposal.command = Command::Cluster(ClusterCommand::Withdraw { id });
    apply_one(&mut store, &entry).0.unwrap_err();
    let rows = store.scan(KeyRange::prefix(&[3]), Direction::Forward);
    let longest = rows.map(|row| row.unwrap().1.len()).max().unwrap();
    // The record also has a hash of the call.
    let bounds = 100..=nexus_domain::limits::OUTCOME_BYTES_MAX + 24;
    assert!(bounds.contains(&longest), "{longest}");
}
