//! The indexes of callers and members give the right answers, at a cost that does not depend on
//! other callers.

use nexus_domain::command::meetings::{Approver, Mode, Since};
use nexus_domain::command::{Change, Client, ConversationCommand, DueKind, Status};
use nexus_domain::testing::Random;
use nexus_domain::{
    Command, MailCommand, MeetingCommand, Reply, conversations, due, invariants, limits, meetings,
};

use super::cluster::Cluster;

const CALLERS: [(&str, Client); 4] = [
    ("mcp-a", Client::Instance),
    ("mcp-ab", Client::Instance),
    ("codex:a", Client::Codex),
    ("claude:b", Client::Claude),
];

fn start(cluster: &mut Cluster, caller: &str) -> String {
    let start = Command::Meeting(MeetingCommand::Start { topic: "plan".into() });
    let Reply::Meeting { id } = cluster.run(caller, start) else { panic!("no meeting") };
    id
}

fn join(meeting: String) -> MeetingCommand {
    let mode = Mode::Active;
    let approver = Approver::Optional;
    let since = Since::Unspecified;
    MeetingCommand::Join { meeting, mode, approver, since }
}

/// A meeting of the model.
struct Meeting {
    id: String,
    is_active: bool,
    members: Vec<&'static str>,
}

/// Makes a random change to the cluster and to the model, whose last meeting is the newest.
fn change(cluster: &mut Cluster, model: &mut Vec<Meeting>, random: &mut Random) {
    let (caller, _) = *random.one(&CALLERS).unwrap();
    let mut below = |count: usize| usize::try_from(random.below(count as u64)).unwrap();
    let at = below(model.len() + 1);
    let Some(chosen) = model.get_mut(at) else {
        model.push(Meeting { id: start(cluster, caller), is_active: true, members: vec![caller] });
        return;
    };
    let meeting = chosen.id.clone();
    let command = match (below(3), chosen.is_active, chosen.members.contains(&caller)) {
        (0, true, _) => {
            chosen.is_active = false;
            MeetingCommand::End { meeting, summary: String::new() }
        }
        (_, true, false) => {
            chosen.members.push(caller);
            join(meeting)
        }
        (1, _, true) | (_, true, true) => {
            chosen.members.retain(|member| *member != caller);
            MeetingCommand::Leave { meeting }
        }
        (_, false, _) => {
            chosen.is_active = true;
            let reopened = model.remove(at);
            model.push(reopened);
            MeetingCommand::Reopen { meeting }
        }
    };
    cluster.run(caller, Command::Meeting(command));
}

#[test]
fn own_meeting_is_the_newest_joined_one() {
    for seed in 0..40 {
        let mut cluster = Cluster::new();
        let mut model = vec![];
        let mut random = Random::new(seed);
        cluster.step = limits::TOUCH_TICKS / 3;
        for (id, client) in CALLERS {
            cluster.register(id, client, 1);
        }
        for step in 0..80 {
            change(&mut cluster, &mut model, &mut random);
            for (id, _) in CALLERS {
                let own = model.iter().rfind(|it| it.is_active && it.members.contains(&id));
                let found = meetings::own_meeting(&cluster.store, id).unwrap();
                assert_eq!(found.as_ref(), own.map(|it| &it.id), "seed {seed}, step {step}, {id}");
            }
            assert_eq!(invariants::check(&cluster.store).unwrap(), [""; 0], "seed {seed}");
        }
    }
}

#[test]
fn other_instances_and_their_meetings_cost_nothing() {
    let rows_read = |count: usize| {
        let mut cluster = Cluster::new();
        cluster.step = 1;
        for (id, client) in CALLERS {
            cluster.register(id, client, 1);
        }
        let own = start(&mut cluster, "mcp-a");
        for number in 0..count {
            let id = format!("mcp-{number}");
            cluster.register(&id, Client::Instance, 1);
            start(&mut cluster, &id);
        }
        assert_eq!(meetings::own_meeting(&cluster.store, "mcp-a").unwrap(), Some(own));
        [
            cluster.rows_read(|state| meetings::own_meeting(state, "mcp-a")),
            cluster.rows_read(|state| meetings::own_meeting(state, "codex:a")),
            cluster.rows_read(|state| conversations::peers(state, Some(0), 20)),
        ]
    };
    assert_eq!(rows_read(1_025), rows_read(1));
}

#[test]
fn the_fullest_indexed_meeting_changes_few_rows_at_once() {
    let mut cluster = Cluster::new();
    cluster.register("claude:a", Client::Claude, 1);
    let meeting = start(&mut cluster, "claude:a");
    for number in 1..limits::MEETING_MEMBERS_MAX {
        let id = format!("codex:{number}");
        cluster.register(&id, Client::Codex, 1);
        cluster.run(&id, Command::Meeting(join(meeting.clone())));
    }
    let end = MeetingCommand::End { meeting: meeting.clone(), summary: String::new() };
    for command in [end, MeetingCommand::Reopen { meeting }] {
        let changed = cluster.cost("claude:a", Command::Meeting(command)).changed;
        assert!((200..=limits::COMMAND_ROWS_MAX).contains(&changed), "{changed} rows");
    }
}

#[test]
fn instances_and_conversations_are_listed_and_removed_together() {
    let mut cluster = Cluster::new();
    cluster.step = 1;
    let mut expected = Vec::new();
    let half = limits::CLOSED_SCANNED_MAX + 3;
    for number in 0..2 * half {
        let (id, client) = match number % 3 {
            0 => (format!("codex:{number}"), Client::Codex),
            _ => (format!("mcp-{number}"), Client::Instance),
        };
        cluster.register(&id, client, 1);
        expected.insert(0, id);
    }
    let listed = |cluster: &Cluster, limit: usize| -> Vec<String> {
        conversations::list(&cluster.store, limit).unwrap().into_iter().map(|row| row.id).collect()
    };
    assert_eq!(listed(&cluster, 7), expected[..7]);
    assert_eq!(listed(&cluster, expected.len()), expected);
    let changes = vec![Change { id: "codex:0".into(), status: Status::Offline, title: "".into() }];
    cluster.run("", Command::Conversation(ConversationCommand::Transition { changes }));
    let mut fire = Some(cluster.first_due_of(DueKind::Closed));
    while let Some(step) = fire {
        assert!(cluster.cost("", step).changed <= limits::FIRE_ROWS_MAX);
        assert_eq!(invariants::check(&cluster.store).unwrap(), [""; 0]);
        let next = due::first(&cluster.store).unwrap();
        fire = next.filter(|due| due.kind == DueKind::Closed).and_then(|_| cluster.first_due());
    }
    assert_eq!(listed(&cluster, expected.len()), [""; 0]);
}

#[test]
fn largest_broadcast_of_a_person_fits_one_entry() {
    let mut cluster = Cluster::of_team();
    let count = limits::BROADCAST_RECIPIENTS_MAX;
    for number in 0..count {
        cluster.register(&format!("codex:{number}"), Client::Codex, 1);
    }
    let broadcast = || {
        let text = "ü".repeat(limits::BROADCAST_BYTES_MAX / count / "ü".len());
        Command::Mail(MailCommand::Broadcast { text, folder: String::new(), expects_reply: true })
    };

    // The first one creates every inbox and thread, and the second one changes them.
    for rows_min in [9 * count, 7 * count] {
        let changed = cluster.cost("person:pia", broadcast()).changed;
        assert!((rows_min..=limits::COMMAND_ROWS_MAX).contains(&changed), "{changed} rows");
    }
    cluster.register("codex:last", Client::Codex, 1);
    assert!(cluster.refused("person:pia", broadcast()).contains("limited to 80 agents"));
}
