//! The cost of meetings: the same among a thousand as among a few, and no entry changes too many
//! rows.

use nexus_domain::capacity::{self, StoreKind};
use nexus_domain::command::meetings::{Approver, DeliveredNews, Mode, Opinion, Since};
use nexus_domain::command::retention::Periods;
use nexus_domain::command::{Category, ChatCommand, Client, DueKind, Room};
use nexus_domain::meetings::{self, Phase};
use nexus_domain::{
    Command, Direction, KeyRange, MeetingCommand, Overlay, Read as _, Reply, Store as _,
    SystemCommand, apply, due, invariants, limits, testing,
};

use super::cluster::Cluster;

fn start(cluster: &mut Cluster, id: &str, topic: &str) -> String {
    let start = Command::Meeting(MeetingCommand::Start { topic: topic.into() });
    let Reply::Meeting { id } = cluster.run(id, start) else { panic!("no meeting") };
    id
}

fn join(meeting: &str) -> Command {
    Command::Meeting(MeetingCommand::Join {
        meeting: meeting.into(),
        mode: Mode::Active,
        approver: Approver::Required,
        since: Since::Unspecified,
    })
}

fn send(meeting: &str) -> Command {
    let room = Room::Meeting(meeting.into());
    let text = "hello".into();
    Command::Chat(ChatCommand::Send { room, text, category: Category::None })
}

fn draft(meeting: &str) -> Command {
    let meeting = meeting.into();
    let text = "as we said".into();
    Command::Meeting(MeetingCommand::Draft { meeting, text, reminder_minutes: 10 })
}

fn stance(meeting: &str, proposal: u64, opinion: Opinion) -> Command {
    let meeting = meeting.into();
    let note = "because".into();
    Command::Meeting(MeetingCommand::Stance { meeting, proposal, opinion, note })
}

fn archive(meeting: &str) -> Command {
    Command::Meeting(MeetingCommand::Archive { meeting: meeting.into() })
}

fn reopen(meeting: &str) -> Command {
    Command::Meeting(MeetingCommand::Reopen { meeting: meeting.into() })
}

fn end(meeting: &str) -> Command {
    Command::Meeting(MeetingCommand::End { meeting: meeting.into(), summary: "done".into() })
}

/// Returns the rows read by all queries and commands about one meeting among `count` others, a
/// third each active, closed and archived.
fn reads_among(count: usize) -> Vec<(&'static str, usize)> {
    let mut cluster = Cluster::new();
    cluster.register("mcp-1", Client::Instance, 1);
    cluster.register("claude:a", Client::Claude, 1);
    cluster.register("codex:b", Client::Codex, 1);
    for number in 0..count {
        let id = start(&mut cluster, "mcp-1", &format!("meeting {number}"));
        for _ in 0..3 {
            cluster.run("mcp-1", send(&id));
        }
        if number % 3 > 0 {
            cluster.run("mcp-1", end(&id));
        }
        if number % 3 > 1 {
            cluster.run("mcp-1", archive(&id));
        }
    }
    let plan = start(&mut cluster, "claude:a", "plan");
    cluster.run("codex:b", join(&plan));
    cluster.run("claude:a", send(&plan));
    cluster.run("claude:a", draft(&plan));
    let mut found = Vec::new();
    for phase in [None, Some(Phase::Active), Some(Phase::Closed), Some(Phase::Archived)] {
        assert_eq!(meetings::list(&cluster.store, phase, None, 3).unwrap().len(), 3);
        found.push(("list", cluster.rows_read(|state| meetings::list(state, phase, None, 3))));
    }
    assert_eq!(meetings::default_meeting(&cluster.store).unwrap().as_ref(), Some(&plan));
    found.push(("default", cluster.rows_read(meetings::default_meeting)));
    assert_eq!(meetings::view(&cluster.store, &plan).unwrap().unwrap().members.len(), 2);
    found.push(("view", cluster.rows_read(|state| meetings::view(state, &plan))));
    assert_eq!(meetings::news(&cluster.store, "codex:b", &[]).unwrap().len(), 1);
    found.push(("news", cluster.rows_read(|state| meetings::news(state, "codex:b", &[]))));
    let post = MeetingCommand::Post { text: "here".into(), category: Category::None };
    let start = MeetingCommand::Start { topic: "next".into() };
    for (what, command) in [
        ("post", Command::Meeting(post)),
        ("start", Command::Meeting(start)),
        ("draft", draft(&plan)),
        ("stance", stance(&plan, 2, Opinion::Object)),
        ("join", join(&plan)),
        ("end", end("")),
    ] {
        found.push((what, cluster.cost("codex:b", command).read));
    }
    found
}

#[test]
fn a_thousand_meetings_cost_no_more_than_a_few() {
    assert_eq!(reads_among(1_000), reads_among(12));
}

#[test]
fn draft_waits_for_a_person_behind_many_newer_meetings() {
    let mut cluster = Cluster::of_team();
    cluster.register("mcp-1", Client::Instance, 1);
    cluster.register("claude:a", Client::Claude, 1);
    let plan = start(&mut cluster, "claude:a", "plan");
    cluster.run("person:pia", join(&plan));
    cluster.run("claude:a", send(&plan));
    cluster.run("claude:a", draft(&plan));
    let waiting = |cluster: &Cluster, person: &str| {
        let found = meetings::waiting_for(&cluster.store, person).unwrap();
        found.into_iter().map(|view| view.meeting.id).collect::<Vec<_>>()
    };
    let reads = cluster.rows_read(|state| meetings::waiting_for(state, "person:pia"));

    for number in 0..600 {
        start(&mut cluster, "mcp-1", &format!("meeting {number}"));
    }
    assert_eq!(waiting(&cluster, "person:pia"), [plan.as_str()]);
    assert_eq!(waiting(&cluster, "person:pat"), [""; 0]);
    assert_eq!(cluster.rows_read(|state| meetings::waiting_for(state, "person:pia")), reads);

    cluster.run("claude:a", end(&plan));
    assert_eq!(waiting(&cluster, "person:pia"), [""; 0]);
}

#[test]
fn the_fullest_meeting_changes_few_rows_at_once() {
    let mut cluster = Cluster::new();
    cluster.register("claude:a", Client::Claude, 1);
    let plan = start(&mut cluster, "claude:a", "plan");
    let mut members = vec!["claude:a".to_string()];
    for number in 1..limits::MEETING_MEMBERS_MAX {
        let id = format!("codex:{number}");
        cluster.register(&id, Client::Codex, 1);
        cluster.run(&id, join(&plan));
        members.push(id);
    }
    cluster.run("claude:a", draft(&plan));
    let remind = cluster.first_due().unwrap();
    let changed = cluster.cost("", remind).changed;
    assert!((200..=limits::FIRE_ROWS_MAX).contains(&changed), "a reminder changed {changed} rows");
    // Everybody is reminded and told; the last endorsement closes the meeting.
    let mut told = Vec::new();
    for id in &members {
        let news = meetings::news(&cluster.store, id, &[]).unwrap();
        assert!(news[0].reminded, "{id}: {news:?}");
        told.push(DeliveredNews { woke: true, ..news[0].told.clone() });
    }
    told.extend(vec![told[0].clone(); limits::DELIVERED_NEWS_MAX - told.len()]);
    let report = Command::Meeting(MeetingCommand::MarkDelivered { told });
    let changed = cluster.cost("", report).changed;
    assert!((200..=limits::COMMAND_ROWS_MAX).contains(&changed), "telling changed {changed} rows");
    for (number, id) in members.iter().enumerate() {
        let answer = cluster.run(id, stance(&plan, 1, Opinion::Endorse));
        let Reply::Stanced { decision, .. } = answer else { panic!("{answer:?}") };
        let last = number + 1 == members.len();
        assert_eq!(decision > 0, last, "{id} was number {number}");
    }
    let view = meetings::view(&cluster.store, &plan).unwrap().unwrap();
    assert_eq!((view.meeting.phase, view.meeting.wakes), (Phase::Closed, 240));
    for id in &members[..199] {
        let news = meetings::news(&cluster.store, id, &[]).unwrap();
        assert!(news[0].ended && news[0].wakes, "{id}: {news:?}");
        let told = news.into_iter().map(|news| news.told).collect();
        cluster.run("", Command::Meeting(MeetingCommand::MarkDelivered { told }));
    }
    let changed = cluster.cost("claude:a", reopen(&plan)).changed;
    assert!((200..=limits::COMMAND_ROWS_MAX).contains(&changed), "reopening changed {changed}");
    cluster.run("claude:a", end(&plan));
    cluster.run("claude:a", archive(&plan));
    let goes = cluster.retain(Periods { meeting_days: 1, ..Periods::default() });
    assert!(cluster.cost("", goes).changed < 30, "letting go is marked at once");
    assert_eq!(meetings::list(&cluster.store, None, None, 10).unwrap(), []);
    let mut steps = 0;
    let is_rest = |first: due::Due| first.kind == DueKind::MeetingCleanup;
    while due::first(&cluster.store).unwrap().is_some_and(is_rest) {
        let rest = cluster.first_due().unwrap();
        let changed = cluster.cost("", rest).changed;
        assert!(changed <= limits::FIRE_ROWS_MAX, "a step changed {changed} rows");
        steps += 1;
        assert_eq!(invariants::check(&cluster.store).unwrap(), Vec::<String>::new());
    }
    assert_eq!(steps, 4);
    for table in 0x40..=0x4au8 {
        let rows = cluster.store.scan(KeyRange::prefix(&[table]), Direction::Forward).count();
        assert_eq!(rows, usize::from(table == 0x44), "table {table:02x} keeps {rows} rows");
    }
}

#[test]
fn meeting_at_its_message_limit_can_still_end() {
    let mut cluster = Cluster::new();
    for id in ["codex:a", "codex:b"] {
        cluster.register(id, Client::Codex, 1);
    }
    let plan = start(&mut cluster, "codex:a", "plan");
    cluster.run("codex:b", join(&plan));
    cluster.run("codex:a", draft(&plan));
    // A hundred thousand messages would take minutes; only their number counts here.
    let (key, _) =
        cluster.store.scan(KeyRange::prefix(&[0x20]), Direction::Forward).next().unwrap().unwrap();
    let count = u32::try_from(limits::MEETING_MESSAGES_MAX).unwrap();
    let value = [&[1, 0x81, 0x1a][..], &count.to_be_bytes()[..]].concat();
    cluster.store.put(&key, value).unwrap();
    let post = MeetingCommand::Post { text: "here".into(), category: Category::None };
    for command in
        [Command::Meeting(post), send(&plan), draft(&plan), stance(&plan, 1, Opinion::Object)]
    {
        let refusal = cluster.refused("codex:b", command);
        let expected = format!("meeting {plan}: has 2,000,000 messages");
        assert!(refusal.starts_with(&expected), "{refusal}");
    }
    cluster.run("codex:b", stance(&plan, 1, Opinion::Endorse));
    let last = cluster.run("codex:a", stance(&plan, 1, Opinion::Endorse));
    let decision = limits::MEETING_MESSAGES_MAX + 1;
    assert_eq!(last, Reply::Stanced { draft: 1, counted: true, decision });
}

#[test]
fn nearly_full_meeting_has_a_warning_while_it_is_active() {
    let mut cluster = Cluster::new();
    cluster.register("mcp-1", Client::Instance, 1);
    let plan = start(&mut cluster, "mcp-1", "plan");
    cluster.run("mcp-1", send(&plan));
    // So many messages would take minutes; only their number counts here.
    let (key, _) =
        cluster.store.scan(KeyRange::prefix(&[0x20]), Direction::Forward).next().unwrap().unwrap();
    let value = [&[1, 0x81, 0x1a][..], &1_799_998_u32.to_be_bytes()[..]].concat();
    cluster.store.put(&key, value).unwrap();
    let warnings = |cluster: &Cluster| -> Vec<_> {
        let all = capacity::nearly_full(&cluster.store).unwrap();
        all.into_iter().map(|fill| (fill.kind, fill.subject, fill.used)).collect()
    };

    cluster.run("mcp-1", send(&plan));
    assert!(warnings(&cluster).is_empty());
    cluster.run("mcp-1", send(&plan));
    assert_eq!(warnings(&cluster), [(StoreKind::Posts, plan.clone(), 1_800_000)]);
    cluster.run("mcp-1", end(&plan));
    assert!(warnings(&cluster).is_empty());
    cluster.run("mcp-1", reopen(&plan));
    assert_eq!(warnings(&cluster).len(), 1);
}

#[test]
fn only_retention_makes_room_for_a_new_meeting() {
    let mut cluster = Cluster::new();
    cluster.register("mcp-1", Client::Instance, 1);
    let ids: Vec<_> =
        ["one", "two", "three"].map(|topic| start(&mut cluster, "mcp-1", topic)).into();
    // Ten thousand would take minutes; only their number counts here.
    let count = u16::try_from(limits::MEETINGS_MAX).unwrap();
    let value = [&[1, 0x82, 0x19][..], &count.to_be_bytes()[..], &[3][..]].concat();
    cluster.store.put(&[0x44], value).unwrap();
    let start = Command::Meeting(MeetingCommand::Start { topic: "more".into() });
    cluster.run("mcp-1", end(&ids[0]));
    cluster.run("mcp-1", archive(&ids[0]));
    cluster.pass_days(2);
    cluster.register("mcp-1", Client::Instance, 1);
    let refusal = cluster.refused("mcp-1", start.clone());
    assert!(refusal.contains("10,000") && refusal.contains("--meeting-days"), "{refusal}");
    assert_eq!(meetings::list(&cluster.store, None, None, 10).unwrap().len(), 3);
    let [fill] = capacity::nearly_full(&cluster.store).unwrap().try_into().unwrap();
    assert_eq!((fill.kind, fill.used), (StoreKind::Meetings, limits::MEETINGS_MAX));

    let cleanup = cluster.retain(Periods { meeting_days: 1, ..Periods::default() });
    cluster.run("", cleanup);
    assert_eq!(meetings::meeting(&cluster.store, &ids[0]).unwrap(), None);
    cluster.run("mcp-1", start.clone());
    cluster.refused("mcp-1", start);
}

/// Returns how many meetings may have news for a conversation.
fn involved(cluster: &Cluster, id: &str) -> usize {
    let rows = cluster.store.scan(KeyRange::prefix(&[0x48]), Direction::Forward);
    let mine = rows.filter(|row| {
        let (key, _) = row.as_ref().unwrap();
        key.windows(id.len()).any(|part| part == id.as_bytes())
    });
    mine.count()
}

#[test]
fn pending_meeting_news_is_bounded() {
    let mut cluster = Cluster::new();
    cluster.register("claude:a", Client::Claude, 1);
    cluster.register("mcp-1", Client::Instance, 1);
    let most = limits::NEWS_MEETINGS_MAX;
    let mut ids = Vec::new();
    for number in 0..=most {
        let id = start(&mut cluster, "claude:a", &format!("meeting {number}"));
        cluster.run("mcp-1", end(&id));
        ids.push(id);
    }
    // It is told about the latest ends; the oldest were dropped.
    let told: Vec<_> = meetings::news(&cluster.store, "claude:a", &[]).unwrap();
    let mut told: Vec<_> = told.into_iter().map(|news| news.meeting.id).collect();
    let mut last = ids[ids.len() - limits::MEETINGS_JOINED_MAX..].to_vec();
    told.sort();
    last.sort();
    assert_eq!(told, last);
    for id in &ids[..most] {
        cluster.run("mcp-1", reopen(id));
    }
    assert_eq!(involved(&cluster, "claude:a"), most);
    let refusal = cluster.refused("mcp-1", reopen(&ids[most]));
    assert!(refusal.contains("a member is in 512 active meetings"), "{refusal}");
    let start = Command::Meeting(MeetingCommand::Start { topic: "more".into() });
    let refusal = cluster.refused("claude:a", start.clone());
    assert!(refusal.starts_with("caller: is in 128 active meetings"), "{refusal}");
    // The refusals give the right advice, and an ended meeting also makes room for a reopened one.
    cluster.run("mcp-1", end(&ids[0]));
    cluster.run("mcp-1", reopen(&ids[most]));
    assert_eq!(involved(&cluster, "claude:a"), most);
    assert_eq!(invariants::check(&cluster.store).unwrap(), Vec::<String>::new());
    for id in &ids[1..=most - limits::MEETINGS_JOINED_MAX + 1] {
        cluster.refused("claude:a", start.clone());
        cluster.run("mcp-1", end(id));
    }
    let changed = cluster.cost("claude:a", start).changed;
    assert!((380..=limits::COMMAND_ROWS_MAX).contains(&changed), "starting changed {changed}");
    assert_eq!(involved(&cluster, "claude:a"), limits::MEETINGS_JOINED_MAX);
    assert_eq!(invariants::check(&cluster.store).unwrap(), Vec::<String>::new());
}

/// The sequences of other tests cover this: every way in which a meeting can end.
#[test]
fn sequences_reach_every_end() {
    let mut reached = [("consensus", 0), ("reminder", 0), ("removal", 0), ("objection", 0)];
    let mut log = testing::Sequence::new(3);
    for count in 1..=128_000 {
        if reached.iter().all(|(_, times)| *times > 0) {
            break;
        }
        // Some ends are rare, and each new command makes another log of a seed.
        if count % 8_000 == 0 {
            log = testing::Sequence::new(count);
        }
        let entry = log.next().unwrap();
        let command = &entry.proposal.command;
        let happened = if let Command::Meeting(MeetingCommand::Stance { opinion, .. }) = command {
            if *opinion == Opinion::Object { 3 } else { 0 }
        } else if let Command::System(SystemCommand::Fire { kind, .. }) = command
            && [DueKind::Reminder, DueKind::MeetingCleanup].contains(kind)
        {
            if *kind == DueKind::Reminder { 1 } else { 2 }
        } else {
            continue;
        };
        // The answer is recorded, so it can be asked for again.
        let mut overlay = Overlay::new(log.state());
        let again = apply(&mut overlay, &entry, &mut Vec::new()).unwrap();
        let done = match &again {
            Ok(Reply::Stanced { decision, .. }) => happened == 3 || *decision > 0,
            Ok(reply) => matches!(reply, Reply::Fired { changed } if *changed > 1),
            Err(_) => false,
        };
        reached[happened].1 += u32::from(done);
    }
    assert!(reached.iter().all(|(_, times)| *times > 0), "{reached:?}");
}
