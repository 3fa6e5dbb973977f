//! The conversion of states that the rules of versions 1 to 28 have written.
//!
//! `golden/old_states.cbor.gz` cannot be made again, because those rules are gone. Its states come
//! from seeded logs (`seed/`), from hand-written ones (`log/`, `cut/`, `whole/`), and from a few
//! commands for each part of the migration (`case/`).

use std::io::Read as _;
use std::sync::LazyLock;

use minicbor::bytes::ByteVec;
use nexus_domain::command::{Client, Command, ConversationCommand, NotificationCommand};
use nexus_domain::migrate::{self, Migration};
use nexus_domain::tasks::{self, Stage, StepDetail, StepKind, Workflow};
use nexus_domain::testing::{self, Sequence};
use nexus_domain::{
    Actor, Answered, Cause, MemoryStore, NodeId, Overlay, RequestId, STATE_VERSION, Stamp, Store,
    TaskId, cluster, conversations, decisions, digest, documents, due, events, invariants, mail,
    meetings, questions, repos, requests, saved_entries,
};

use crate::logs::owners::{ALPHA, Owners};

/// An old entry: its index, its bytes, and whether a caller was told that it succeeded.
type OldEntry = (u64, ByteVec, bool);

/// An old state, and the entries that follow it.
#[derive(minicbor::Decode)]
struct Fixture {
    #[n(0)]
    name: String,
    #[n(1)]
    rows: Vec<(ByteVec, ByteVec)>,
    #[n(2)]
    tail: Vec<OldEntry>,
    /// The log index after the tail.
    #[n(3)]
    index: u64,
    /// The tasks that were done after the tail, under the old rules.
    #[n(4)]
    done: Vec<u64>,
}

static FIXTURES: LazyLock<Vec<Fixture>> = LazyLock::new(|| {
    let file = std::fs::File::open(crate::tests_folder().join("golden/old_states.cbor.gz"));
    let mut bytes = Vec::new();
    flate2::read::GzDecoder::new(file.unwrap()).read_to_end(&mut bytes).unwrap();
    minicbor::decode(&bytes).unwrap()
});

/// Makes a change as a node does: on an overlay, whose digests are then sealed.
pub(crate) fn sealed<T>(state: &mut MemoryStore, change: impl FnOnce(&mut dyn Store) -> T) -> T {
    let mut overlay = Overlay::new(&*state);
    let result = change(&mut overlay);
    digest::seal(&mut overlay, 1).unwrap();
    state.absorb(overlay.into_changes());
    result
}

/// Migrates a state, and returns the number of steps.
pub(crate) fn migrate_rows(state: &mut MemoryStore, mut migration: Migration) -> usize {
    (1..).find(|_| sealed(state, |store| migration.step(store).unwrap())).unwrap()
}

impl Fixture {
    fn state(&self) -> MemoryStore {
        let mut state = MemoryStore::default();
        for (key, value) in &self.rows {
            state.put(key, value.to_vec()).unwrap();
        }
        state
    }

    fn pending(&self) -> MemoryStore {
        let mut state = self.state();
        let migration = Migration::new(&state).unwrap();
        migrate_rows(&mut state, migration);
        state
    }

    /// Converts the state, and checks that no acknowledged entry is lost on the way.
    fn converted(&self) -> MemoryStore {
        let name = &self.name;
        let mut state = self.pending();
        assert_eq!(invariants::check(&state).unwrap(), [""; 0], "{name}, while pending");

        for (index, bytes, was_acknowledged) in &self.tail {
            assert!(migrate::entry_version(bytes).unwrap() < STATE_VERSION);
            sealed(&mut state, |store| migrate::apply_old(store, *index, bytes).unwrap());
            assert!(!was_acknowledged || is_kept(&state, *index, bytes), "{name}: entry {index}");
        }

        sealed(&mut state, |store| migrate::finish(store, self.index).unwrap());
        assert_eq!(invariants::check(&state).unwrap(), [""; 0], "{name}");
        state
    }
}

/// Returns whether an entry that was just applied has succeeded or is saved.
fn is_kept(state: &MemoryStore, index: u64, bytes: &[u8]) -> bool {
    /// The start of a proposal, whose command may be a retired one.
    #[derive(minicbor::Decode)]
    struct Header {
        #[n(1)]
        request: RequestId,
        #[n(2)]
        actor: Actor,
    }

    let mut decoder = minicbor::Decoder::new(bytes.split_at(1).1);
    let stamp: Stamp = decoder.decode().unwrap();
    let Header { request, actor } = decoder.decode().unwrap();
    let reply = requests::reply(state, &actor, stamp.node, &request);
    reply.unwrap().is_some() || saved_entries::entry(state, index).unwrap().is_some()
}

fn case(name: &str) -> &'static Fixture {
    FIXTURES.iter().find(|it| it.name.strip_prefix("case/") == Some(name)).unwrap()
}

fn work(state: &MemoryStore, task: u64) -> Workflow {
    tasks::task(state, TaskId(task)).unwrap().unwrap().settings().unwrap().clone()
}

fn target(state: &MemoryStore) -> repos::Target {
    repos::by_name(state, "shop").unwrap().unwrap().target.unwrap()
}

/// Applies a command of node 1, which must succeed.
fn run(state: &mut MemoryStore, index: u64, command: Command) {
    let mut entry = Sequence::new(0).next().unwrap();
    entry.index = index;
    entry.proposal.request = RequestId::Client(format!("after-{index}"));
    entry.proposal.not_after = u64::MAX;
    entry.proposal.command = command;
    testing::apply_batch(state, &[entry]).unwrap().remove(0).unwrap();
}

#[test]
fn every_old_state_converts_and_continues() {
    let mut versions = std::collections::BTreeSet::new();
    for (seed, fixture) in (0..).zip(FIXTURES.iter()) {
        let name = &fixture.name;
        versions.extend(migrate::stored_version(&fixture.state()).unwrap());
        let mut state = fixture.converted();
        assert_eq!(migrate::pending(&state), Ok(None));
        assert_eq!(migrate::stored_version(&state), Ok(Some(STATE_VERSION)));
        assert!(!events::list(&state, Some("cluster.upgrade"), 1).unwrap().is_empty(), "{name}");

        let sequence = Sequence::resume(seed, state.clone(), fixture.index + 1).unwrap();
        let entries: Vec<_> = sequence.take(150).collect();
        let mut done = 0;
        for batch in testing::batches(&entries, seed) {
            done += testing::apply_batch(&mut state, batch).unwrap().iter().flatten().count();
        }
        assert!(entries.len() == 150 && done > 10, "{name}: {done} of {}", entries.len());
        assert_eq!(invariants::check(&state).unwrap(), [""; 0], "{name}, continued");
    }
    assert_eq!(Vec::from_iter(versions), Vec::from_iter(1..=28));
}

#[test]
fn pending_state_keeps_its_old_version_and_its_messages() {
    // The migration adds the index of the messages by thread.
    let is_message =
        |(key, _): &(&Vec<u8>, &Vec<u8>)| nexus_domain::is_write_once(key) && key[0] != 0xd1;
    for fixture in FIXTURES.iter() {
        let old = fixture.state();
        let pending = fixture.pending();
        let version = migrate::stored_version(&old).unwrap().unwrap_or(1);
        assert_eq!(migrate::pending(&pending), Ok(Some(version)));
        assert!(old.rows().filter(is_message).eq(pending.rows().filter(is_message)));
    }
}

#[test]
fn current_and_damaged_states_are_refused() {
    let mut current = Owners::start().store;
    assert!(Migration::new(&current).unwrap_err().what.contains("cannot be migrated"));
    assert!(migrate::finish(&mut current, 99).is_err());

    let mut damaged = case("queued").state();
    let (task, _) = damaged.rows().find(|(key, _)| key[0] == 0x50).unwrap();
    damaged.put(&task.clone(), vec![1, 0xff]).unwrap();
    let fault = Migration::new(&damaged).unwrap().step(&mut damaged).unwrap_err();
    assert!(fault.what.contains("damaged"), "{fault}");

    let fixture = case("pushed");
    let (index, bytes, _) = &fixture.tail[0];
    let cut = &bytes[..bytes.len() - 9];
    assert!(migrate::apply_old(&mut fixture.pending(), *index, cut).is_err());
    assert_eq!(migrate::entry_version(&bytes[..3]), None);
}

#[test]
fn large_table_takes_several_steps_and_loses_no_row() {
    let mut state = case("meeting").state();
    let (key, value) = state.rows().find(|(key, _)| key[0] == 0x45).unwrap();
    let key = key.clone();
    let value = value.clone();
    let meeting = &key[..key.len() - "claude:ada\0\x01".len()];
    let members: Vec<_> = (0..5_000).map(|number| format!("codex:{number}")).collect();
    for member in &members {
        state.put(&[meeting, member.as_bytes(), b"\0\x01"].concat(), value.clone()).unwrap();
    }

    let migration = Migration::new(&state).unwrap();
    assert_eq!(migrate_rows(&mut state, migration), 3);
    assert!(members.iter().all(|member| meetings::own_meeting(&state, member).unwrap().is_some()));
    assert_eq!(meetings::own_meeting(&state, "claude:bob"), Ok(None));
}

#[test]
fn retired_merge_reports_finish_the_same_tasks() {
    // In the others, today's rules want consent or refuse a step on the way.
    let names = ["conflict", "from_task_to_head", "pushed_by_hand", "reopened"];
    let whole = |it: &&Fixture| names.iter().any(|name| it.name == format!("whole/repos/{name}"));
    let mut fixtures: Vec<_> = FIXTURES.iter().filter(whole).collect();
    assert_eq!(fixtures.len(), names.len());
    fixtures.extend([case("pushed"), case("pull_request")]);

    for fixture in fixtures {
        let state = fixture.converted();
        let done = tasks::in_stage(&state, Stage::Done).map(|task| task.unwrap().id.0);
        assert_eq!(Vec::from_iter(done), fixture.done, "{}", fixture.name);
    }
}

#[test]
fn old_push_moves_the_head_and_old_pull_request_is_not_followed() {
    let target = target(&case("pushed").converted());
    assert_eq!((target.head.commit.0, target.pushes), ("5".repeat(40), vec![]));

    let code = work(&case("pull_request").converted(), 1).code.unwrap();
    assert_eq!(code.pull_request.as_deref(), Some("https://example.org/pull/1"));
    assert_eq!(code.pull, None);
}

#[test]
fn removal_that_needed_no_trust_stays_in_force() {
    let state = case("removal").converted();
    assert_eq!(cluster::member(&state, NodeId(50)), Ok(None));
    assert_eq!(cluster::may_have_left(&state, NodeId(50)), Ok(true));
    assert_eq!(cluster::may_have_left(&state, NodeId(9_000)), Ok(false));
}

#[test]
fn old_trip_is_saved_because_it_has_no_duration_and_its_end_applies() {
    let fixture = case("refused");
    let (index, entry, _) = &fixture.tail[0];
    let stamp: Stamp = minicbor::decode(&entry[1..]).unwrap();
    let request = RequestId::Client("trip".into());
    let header = (1, request, Actor::Node, Answered { boot: 0, below: 0 }, u64::MAX);
    let header = minicbor::to_vec(header).unwrap();
    // The format, the stamp, and a proposal of six fields without its command.
    let start = [&entry[..1], &minicbor::to_vec(stamp).unwrap(), &[0x86], &header[1..]].concat();

    for (is_away, expected) in [(0xf5, &["set_away"][..]), (0xf4, &[])] {
        let entry = [&start[..], &[0x82, 1, 0x81, 0x82, 17, 0x81, is_away]].concat();
        let mut state = fixture.pending();
        sealed(&mut state, |store| migrate::apply_old(store, *index, &entry).unwrap());

        let saved = saved_entries::list(&state, 0, 10).unwrap();
        assert_eq!(saved.iter().map(|it| it.kind.as_str()).collect::<Vec<_>>(), expected);
        assert!(is_kept(&state, *index, &entry));
        assert_eq!(cluster::traveller(&state), Ok(None));
    }
}

#[test]
fn refused_entry_is_saved_until_a_retry_succeeds_and_leaves_the_inbox_once_seen() {
    // The tail also has a post that succeeded at its second attempt, and one that was too new.
    let fixture = case("refused");
    let mut state = fixture.converted();
    let [saved] = saved_entries::list(&state, 0, 10).unwrap().try_into().unwrap();
    assert_eq!((saved.kind.as_str(), saved.caller.as_deref()), ("board_offer", Some("person:pia")));
    assert!(saved.text.contains("\n/other\n"), "{}", saved.text);
    assert!(saved.refusal.contains("`task offer` no longer"), "{}", saved.refusal);
    assert_eq!((saved.index, &saved.bytes), (fixture.tail[0].0, &*fixture.tail[0].1));
    assert_eq!(saved_entries::list(&state, saved.index, 10), Ok(vec![]));

    let seen = NotificationCommand::Seen { person: "person:pia".into(), keys: vec![saved.key()] };
    run(&mut state, fixture.index + 1, Command::Notification(seen));
    // Further items neither undo a dismissal nor hide an entry that was not dismissed.
    for (round, person) in (2..).zip(["person:pia", "person:max"].repeat(3)) {
        let keys = (0..100).map(|item| format!("item-{round}-{item}")).collect();
        let seen = NotificationCommand::Seen { person: person.into(), keys };
        run(&mut state, fixture.index + round, Command::Notification(seen));
    }
    assert_eq!(saved_entries::unseen(&state, "person:pia", 10), Ok(vec![]));
    assert_eq!(saved_entries::unseen(&state, "person:max", 10), Ok(vec![saved]));
}

#[test]
fn work_from_before_consent_needs_none() {
    let fixture = case("before_consent");
    let mut state = fixture.converted();
    let mut index = fixture.index;
    while let Some(first) = due::first(&state).unwrap().filter(|it| it.due == 0) {
        let due::Due { due, kind, id, generation } = first;
        index += 1;
        let fire = nexus_domain::SystemCommand::Fire { due, kind, id, generation };
        run(&mut state, index, Command::System(fire));
    }

    // The task is from beta, which alpha does not trust.
    assert_eq!(nexus_domain::consent::trusts(&state, ALPHA.0, NodeId(50)), Ok(false));
    assert_eq!(work(&state, 1).started.unwrap().node, ALPHA.0);
}

#[test]
fn old_tasks_get_their_sources_approvals_and_causes() {
    let to_do = work(&case("to_do").converted(), 1).consent.unwrap();
    assert_eq!(Vec::from_iter(to_do.authors()), [NodeId(50)]);

    assert!(work(&case("queued").converted(), 1).code.unwrap().approved.is_some());

    let why = work(&case("cancelled_dependency").converted(), 2).attention_reason.unwrap();
    assert_eq!(why.cause(), Some(Cause::DependencyCancelled { task: TaskId(1) }));
}

#[test]
fn old_steps_and_problems_get_their_meanings() {
    let state = case("plan").converted();
    let steps = tasks::steps(&state, TaskId(1)).map(Result::unwrap);
    let marked = steps.filter(|step| step.detail == Some(StepDetail::Plan)).map(|step| step.kind);
    assert_eq!(Vec::from_iter(marked), [StepKind::Confirmed, StepKind::Submitted]);

    let state = case("problems").converted();
    assert!(tasks::steps(&state, TaskId(1)).any(|step| step.unwrap().is_hook_refusal()));
    assert_eq!(target(&state).problem.unwrap().cause(), Some(Cause::Rewritten));
    let forge = repos::by_name(&state, "shop").unwrap().unwrap().forge_problem.unwrap();
    assert_eq!(forge.cause(), Some(Cause::Forge { node: Some(ALPHA.0), is_login: true }));
}

#[test]
fn task_that_was_merged_during_a_fix_is_done_and_its_fix_follows_up() {
    let fixture = case("merged_during_fix");
    assert_eq!(work(&fixture.pending(), 1).stage, Stage::Review);

    let state = fixture.converted();
    let merged = work(&state, 1);
    assert_eq!(merged.stage, Stage::Done);
    assert_eq!(merged.code.unwrap().landed.unwrap().0, "9".repeat(40));

    let follow_up = work(&state, 2);
    assert_eq!(follow_up.stage, Stage::Review);
    assert_eq!(follow_up.code.unwrap().result.unwrap().commit.0, "4".repeat(40));
}

#[test]
fn first_name_of_an_own_machine_is_hidden_and_its_messages_reach_the_owner() {
    let state = case("second_name").converted();
    let alias_of = |id| conversations::caller_row(&state, id).unwrap().unwrap().alias_of;
    assert_eq!(alias_of("person:asmith").as_deref(), Some("person:anna"));
    assert_eq!(alias_of("person:visitor"), None);

    let mut all = mail::all(&state).map(Result::unwrap);
    assert!(all.any(|(to, _, text)| to == "person:anna" && text.as_deref() == Some("Lunch?")));
}

#[test]
fn workers_of_offers_end_and_their_open_tasks_name_their_worktrees() {
    for fixture in FIXTURES.iter() {
        let state = fixture.converted();
        for (node, config) in tasks::worker_configs(&state).unwrap() {
            for offer in config.offers {
                assert!(repos::workers(&state, &offer.repo).unwrap().contains(&node));
            }
        }

        let in_stage = |stage| tasks::in_stage(&state, stage).map(Result::unwrap);
        for task in in_stage(Stage::InProgress).chain(in_stage(Stage::Ready)) {
            let work = task.settings().unwrap();
            assert!(work.started.is_none() || work.repo().is_some(), "{}", fixture.name);
        }
    }

    // Task 1 has commits, task 2 has none, and task 3 is in review.
    let state = case("offers").converted();
    for task in [1, 2] {
        let why = work(&state, task).attention_reason.unwrap();
        assert!(why.contains(&format!("on alpha, on the branch nexus/task-{task}-")), "{why}");
    }
    let submitted = work(&state, 3);
    assert_eq!(submitted.stage, Stage::Review);
    assert!(submitted.code.unwrap().result.is_some());
}

#[test]
fn old_messages_are_in_their_threads_and_never_expire() {
    let mut of_people = 0;
    for fixture in FIXTURES.iter() {
        let state = fixture.pending();
        for (to, envelope, _) in mail::all(&state).map(Result::unwrap) {
            if nexus_domain::people::is_person(&envelope.from) && envelope.from != to {
                assert_eq!(
                    mail::threads::has(&state, (&envelope.from, &to), envelope.id),
                    Ok(true)
                );
                of_people += 1;
            }
        }
        // A key of the timers' table has the kind after the tick.
        let is_expiry = |key: &[u8]| key.first() == Some(&0x08) && key.get(9) == Some(&10);
        assert!(!state.rows().any(|(key, _)| is_expiry(key)), "{}", fixture.name);
    }
    assert!(of_people > 0);
}

#[test]
fn old_messages_record_whether_they_ask() {
    let mut kinds = std::collections::BTreeSet::new();
    for fixture in FIXTURES.iter() {
        let state = fixture.pending();
        for (to, envelope, text) in mail::all(&state).map(Result::unwrap) {
            let has_mark = text.is_some_and(|text| questions::has_question_mark(&text));
            let asked = questions::asked_of(&state, &to).unwrap();
            let is_open = asked.iter().any(|it| it.room.is_none() && it.message == envelope.id);
            let asks = envelope.expects_reply && (has_mark || is_open);
            assert_eq!(envelope.is_question, asks, "{}: {envelope:?}", fixture.name);
            kinds.insert((envelope.is_question, has_mark, is_open));
        }
    }
    for kind in
        [(false, false, false), (true, true, false), (true, true, true), (true, false, true)]
    {
        assert!(kinds.contains(&kind), "{kind:?} is not among {kinds:?}");
    }
}

#[test]
fn client_keeps_the_inbox_that_it_had_under_its_host_name() {
    let mut owners = crate::logs::ownership::start();
    // The hash is that of the folder `/`.
    let [earlier, later] = ["mcp-lap.lan-8a5edab2-cursor-n1", "mcp-my-lap-8a5edab2-cursor-n1"];
    for id in [earlier, later] {
        let register = ConversationCommand::Register {
            client: Client::Instance,
            cwd: "/".into(),
            incarnation: 0,
        };
        owners.skip(3_600_000);
        owners.run((ALPHA.0, id), Command::Conversation(register));
    }
    let mut state = owners.store;
    sealed(&mut state, |store| {
        store.put(&[0x02], nexus_domain::codec::encode_value(&28_u32)).unwrap();
    });
    let migration = Migration::new(&state).unwrap();
    migrate_rows(&mut state, migration);

    let stored = |id| conversations::stored_instance(&state, id).unwrap();
    assert_eq!(stored("mcp-8a5edab2-cursor-n1").as_deref(), Some(later));
    assert_eq!(stored("mcp-8a5edab2-cursor-n2"), None);
}

#[test]
fn old_expiry_timers_are_removed_and_their_data_stays() {
    // A timer's key has its table, its tick, and then its kind.
    let timers = |state: &MemoryStore, kind: u8| {
        state.rows().filter(|(key, _)| key[0] == 0x08 && key[9] == kind).count()
    };
    let rows = |state: &MemoryStore, table: u8| state.rows().filter(|it| it.0[0] == table).count();
    let [meeting, task, events, decision] = [6, 8, 15, 19];
    let mut removed = std::collections::BTreeSet::new();
    for fixture in FIXTURES.iter() {
        let old = fixture.state();
        let new = fixture.pending();
        for table in [0x28, 0x40, 0x50, 0x6b, 0x73] {
            assert!(rows(&new, table) >= rows(&old, table), "{}: {table:02x}", fixture.name);
        }
        assert_eq!(timers(&new, meeting) + timers(&new, events), 0, "{}", fixture.name);
        assert_eq!(timers(&new, decision), decisions::open(&new).count(), "{}", fixture.name);
        let kinds = [meeting, task, events, decision].into_iter();
        removed.extend(kinds.filter(|kind| timers(&new, *kind) < timers(&old, *kind)));

        // A vote's age counts from its result.
        let now = nexus_domain::clock::clock(&new).unwrap().tick;
        for vote in decisions::newest(&new).map(Result::unwrap) {
            let is_made = matches!(vote.phase, decisions::Phase::Decided { .. });
            assert!(!is_made || vote.until_tick <= now, "{}: {vote:?}", fixture.name);
        }
    }
    assert_eq!(Vec::from_iter(removed), [meeting, task, events, decision]);
}

#[test]
fn old_entry_that_fired_an_expiry_changes_nothing() {
    let fixture = case("refused");
    let (index, entry, _) = &fixture.tail[0];
    let stamp: Stamp = minicbor::decode(&entry[1..]).unwrap();
    let request = RequestId::Client("fire".into());
    let header = (1, request, Actor::Node, Answered { boot: 0, below: 0 }, u64::MAX);
    let header = minicbor::to_vec(header).unwrap();
    let start = [&entry[..1], &minicbor::to_vec(stamp).unwrap(), &[0x86], &header[1..]].concat();

    // The timers of meetings and of events, and a kind that never existed.
    for (kind, is_known) in [(6_u8, true), (15, true), (200, false)] {
        let fire = minicbor::to_vec((0, [(3, (1, kind, "events", 1))])).unwrap();
        let mut state = fixture.pending();
        let before = digest::read(&state).unwrap().content;
        let entry = [&start[..], &fire].concat();
        let applied = sealed(&mut state, |store| migrate::apply_old(store, *index, &entry));
        assert_eq!(applied.is_ok(), is_known, "{kind}: {applied:?}");
        assert_eq!(digest::read(&state).unwrap().content, before);
    }
}

#[test]
fn old_revisions_and_pauses_keep_their_contents() {
    let mut revision_count = 0;
    let mut pause_count = 0;
    for fixture in FIXTURES.iter() {
        let new = fixture.pending();
        for (key, value) in fixture.state().rows().filter(|(key, _)| key[0] == 0x4f) {
            #[derive(Debug, PartialEq, minicbor::Decode)]
            struct Old(#[n(0)] u64, #[n(1)] String, #[n(2)] Option<String>);

            let id = std::str::from_utf8(&key[1..key.len() - 2]).unwrap();
            let document = Some(id).filter(|id| !id.is_empty());
            let revisions = documents::history::before(&new, document, u64::MAX).unwrap();
            let as_old = |it: documents::history::Revision| {
                Old(it.at, it.by, it.body.map(|body| documents::content(&new, body).unwrap()))
            };
            let found: Vec<_> = revisions.map(|it| as_old(it.unwrap())).collect();
            assert_eq!(found, minicbor::decode::<Vec<Old>>(&value[1..]).unwrap());
            revision_count += found.len();
        }
        for schedule in tasks::schedules(&new).map(Result::unwrap) {
            let changes = tasks::pause_changes(&new, schedule.id).unwrap();
            let is_paused = schedule.schedule.unwrap().pause.is_some();
            assert!(changes.last().is_none_or(|last| last.cause.is_some() == is_paused));
            pause_count += changes.len();
        }
    }
    assert!(revision_count > 0 && pause_count > 0, "{revision_count} and {pause_count}");
}
