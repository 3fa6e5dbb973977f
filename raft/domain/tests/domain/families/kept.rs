//! Data that stays until a person deletes it: its limits, their warnings, and the cost of much of
//! it.

use nexus_domain::capacity::{self, StoreKind};
use nexus_domain::command::board::{Comment, Move, Plan};
use nexus_domain::command::decisions::Motion;
use nexus_domain::command::projects::{Content, Manifest};
use nexus_domain::command::retention::Periods;
use nexus_domain::command::{BoardCommand, Client, Command, DecisionCommand, Room};
use nexus_domain::documents::history;
use nexus_domain::limits::team;
use nexus_domain::{
    DocumentCommand, ProjectCommand, Read as _, Reply, Store as _, TaskId, bodies, clock, codec,
    decisions, invariants, limits, retention, tasks,
};

use super::cluster::Cluster;

const PIA: &str = "person:pia";
const FIRST: TaskId = TaskId(1);

fn create() -> Command {
    let plan = Plan { title: "Build it".into(), is_to_do: Some(false), ..Plan::default() };
    Command::Board(BoardCommand::Create(Box::new(plan)))
}

fn step(task: TaskId, what: Move) -> Command {
    Command::Board(BoardCommand::Move {
        task,
        epoch: None,
        text: "for good reasons".into(),
        what,
        revision: None,
    })
}

fn comment(text: &str) -> Command {
    let comment = Comment { text: text.into(), file: None, line: None };
    Command::Board(BoardCommand::Comment { task: FIRST, epoch: None, comment, revision: None })
}

fn write(text: &str) -> Command {
    let content = Content::Inline(text.into());
    Command::Document(DocumentCommand::Sync { id: "guide".into(), title: "Guide".into(), content })
}

fn nearly_full(cluster: &Cluster) -> Vec<(StoreKind, String, u64)> {
    let all = capacity::nearly_full(&cluster.store).unwrap();
    all.into_iter().map(|it| (it.kind, it.subject, it.used)).collect()
}

fn revision_count(cluster: &Cluster) -> usize {
    history::before(&cluster.store, Some("guide"), u64::MAX).unwrap().count()
}

#[track_caller]
fn assert_valid(cluster: &Cluster) {
    assert_eq!(invariants::check(&cluster.store).unwrap(), [""; 0]);
}

/// Adds steps to the first task, until it has `count`.
fn lengthen(cluster: &mut Cluster, count: u64) {
    while tasks::task(&cluster.store, FIRST).unwrap().unwrap().workflow.unwrap().steps < count {
        // A text would add a second step.
        let text = String::new();
        let what = Move::Assign { owner: Some(PIA.into()), tokens_max: None };
        let assign = BoardCommand::Move { task: FIRST, epoch: None, text, what, revision: None };
        cluster.run(PIA, Command::Board(assign));
    }
}

#[test]
fn long_history_is_kept_whole_warns_and_then_refuses() {
    let mut cluster = Cluster::of_team();
    cluster.run(PIA, create());
    cluster.run(PIA, comment("the first comment"));
    lengthen(&mut cluster, 4_499);
    assert_eq!(nearly_full(&cluster), []);
    lengthen(&mut cluster, 4_500);
    assert_eq!(nearly_full(&cluster), [(StoreKind::TaskHistory, "1".into(), 4_500)]);

    lengthen(&mut cluster, team::STEPS_MAX);
    let refusal = cluster.refused(PIA, comment("one too many"));
    assert!(refusal.contains("5,000 steps") && refusal.contains("cancel it"), "{refusal}");
    assert!(cluster.cost(PIA, step(FIRST, Move::Cancel)).changed < 40);
    assert_eq!(nearly_full(&cluster), []);

    cluster.pass_days(3_650);
    assert_eq!(tasks::steps(&cluster.store, FIRST).count(), 5_001);
    assert_eq!(tasks::step(&cluster.store, FIRST, 1).unwrap().unwrap().text, "the first comment");

    let cleanup = cluster.retain(Periods { days: 3_000, ..Periods::default() });
    assert!(cluster.cost("", cleanup).changed <= limits::FIRE_ROWS_MAX);
    assert_eq!(tasks::task(&cluster.store, FIRST), Ok(None));
    assert_valid(&cluster);
    cluster.pass_days(1);
    assert_eq!(tasks::steps(&cluster.store, FIRST).count(), 0);
    assert_valid(&cluster);
}

/// Returns the rows that everyday queries and the daily cleanup read beside finished work.
fn cost_beside_finished(count: u64) -> [usize; 5] {
    let mut cluster = Cluster::of_team();
    for id in 1..=count {
        cluster.run(PIA, create());
        cluster.run(PIA, step(TaskId(id), Move::Cancel));
        let options = vec!["a".into(), "b".into()];
        let motion = Motion {
            room: Room::Global,
            question: "Which?".into(),
            options,
            default: String::new(),
            ticks: 60_000,
            percent: 51,
            criterion: String::new(),
        };
        let opened = cluster.run(PIA, Command::Decision(DecisionCommand::Open(motion)));
        let Reply::Numbered { id: decision } = opened else { panic!("{opened:?}") };
        cluster.run(
            PIA,
            Command::Decision(DecisionCommand::Settle {
                decision,
                option: "a".into(),
                round: None,
            }),
        );
    }
    cluster.pass_days(1);
    cluster.run(PIA, create());
    let now = clock::clock(&cluster.store).unwrap();
    cluster.run(PIA, comment("a late comment"));
    assert_eq!(tasks::changed_since(&cluster.store, now.at), Ok(vec![TaskId(count + 1), FIRST]));

    let periods = Periods { days: 3_650, ..Periods::default() };
    let cleanup = cluster.retain(periods);
    let room = Room::Meeting("dev".into());
    [
        cluster.cost("", cleanup).read,
        cluster.rows_read(|state| retention::expired(state, periods, now)),
        cluster.rows_read(|state| tasks::changed_since(state, now.at)),
        cluster.rows_read(|state| capacity::nearly_full(state)),
        cluster.rows_read(|state| Ok(decisions::older(state, Some(&room), u64::MAX).count())),
    ]
}

#[test]
fn finished_work_is_not_scanned() {
    assert_eq!(cost_beside_finished(5), cost_beside_finished(500));
}

#[test]
fn revisions_stay_until_their_document_is_deleted() {
    let mut cluster = Cluster::of_team();
    let text = |number: usize| format!("{number} {}", "x".repeat(60_000));
    for number in 0..100 {
        cluster.run(PIA, write(&text(number)));
    }
    cluster.pass_days(3_650);
    let all = history::before(&cluster.store, Some("guide"), u64::MAX).unwrap();
    let oldest = all.last().unwrap().unwrap().body.unwrap();
    assert_eq!(nexus_domain::documents::content(&cluster.store, oldest), Ok(text(0)));
    assert_eq!(revision_count(&cluster), 99);

    cluster.register(PIA, Client::Other, 1);
    cluster.run(PIA, Command::Document(DocumentCommand::Delete { id: "guide".into() }));
    cluster.run(PIA, write("new"));
    cluster.run(PIA, write("newer"));
    assert_eq!(revision_count(&cluster), 1);
    assert_valid(&cluster);
    cluster.pass_days(1);
    assert_eq!(revision_count(&cluster), 1);
    let used = bodies::storage(&cluster.store).unwrap().revision_bytes;
    assert_eq!(used, limits::REVISION_ROW_BYTES + 3);
    assert_valid(&cluster);
}

#[test]
fn full_revisions_refuse_an_edit_until_retention_makes_room() {
    let mut cluster = Cluster::of_team();
    cluster.run(PIA, write("one"));
    cluster.run(PIA, write("two"));
    // A gibibyte would take minutes; only the counter matters here.
    let mut storage = bodies::storage(&cluster.store).unwrap();
    storage.revision_bytes = limits::REVISIONS_QUOTA;
    assert!(cluster.store.get(&[0x3b]).unwrap().is_some());
    cluster.store.put(&[0x3b], codec::encode_value(&storage)).unwrap();
    assert_eq!(
        nearly_full(&cluster),
        [(StoreKind::Revisions, String::new(), storage.revision_bytes)]
    );
    let refusal = cluster.refused(PIA, write("three"));
    assert!(refusal.contains("nexus retention --revision-days"), "{refusal}");

    let cleanup = cluster.retain(Periods { revision_days: 1, ..Periods::default() });
    cluster.run("", cleanup);
    assert_eq!(revision_count(&cluster), 0);
    cluster.run(PIA, write("three"));
}

#[test]
fn warning_of_a_project_follows_its_files_and_its_name() {
    let mut cluster = Cluster::of_team();
    let manifest = Manifest { id: "web_a".into(), name: "A".into(), ..Manifest::default() };
    let docs = Content::Inline(String::new());
    cluster.run(PIA, Command::Project(ProjectCommand::Sync { manifest: manifest.into(), docs }));
    let put =
        |name: String| ProjectCommand::PutAsset { project: "web_a".into(), name, bytes: vec![1] };
    for number in 1..900 {
        cluster.run(PIA, Command::Project(put(format!("{number}.txt"))));
    }
    assert_eq!(nearly_full(&cluster), []);
    cluster.run(PIA, Command::Project(put("last.txt".into())));
    assert_eq!(nearly_full(&cluster), [(StoreKind::ProjectFiles, "web_a".into(), 900)]);

    let rename = ProjectCommand::Rename { from: "web_a".into(), to: "web_b".into() };
    cluster.run(PIA, Command::Project(rename));
    assert_eq!(nearly_full(&cluster), [(StoreKind::ProjectFiles, "web_b".into(), 900)]);
    assert_valid(&cluster);
    cluster.run(PIA, Command::Project(ProjectCommand::Delete { id: "web_b".into() }));
    assert_eq!(nearly_full(&cluster), []);
}
