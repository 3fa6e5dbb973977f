//! Properties of gates and mentions for arbitrary chats. The seeds are fixed, so a failure is
//! reproducible.

use nexus_domain::command::meetings::Mode;
use nexus_domain::command::{
    Category, ChatCommand, Client, Command, ConversationCommand, Room, RoomCommand,
};
use nexus_domain::rooms::gates::{self, Gate};
use nexus_domain::testing::Random;
use nexus_domain::{Reply, chat, mail};

use super::cluster::Cluster;

const PIA: &str = "person:pia";

fn send(room: &Room, text: &str) -> Command {
    let room = room.clone();
    let text = text.into();
    Command::Chat(ChatCommand::Send { room, text, category: Category::None })
}

/// Returns the cap by the textbook: the mean and twice the deviation, rounded up.
fn cap_in_floats(rounds: &[u32]) -> f64 {
    if rounds.len() < 3 {
        return 6.0;
    }
    let count = rounds.len() as f64;
    let all = rounds.iter().copied().map(f64::from);
    let mean = all.clone().sum::<f64>() / count;
    let variance = all.map(|round| (round - mean).powi(2)).sum::<f64>() / count;
    // A whole number may come out a little above itself.
    (mean + 2.0 * variance.sqrt() - 1e-9).ceil().clamp(6.0, 12.0)
}

#[test]
fn integer_cap_matches_floating_point_formula() {
    for seed in 0..20_000 {
        let mut random = Random::new(seed);
        let most = random.below(12) + 1;
        let count = random.below(if seed % 2 == 0 { 8 } else { 101 });
        let rounds: Vec<_> =
            (0..count).map(|_| u32::try_from(random.below(most) + 1).unwrap()).collect();
        assert_eq!(
            f64::from(gates::cap(&rounds)),
            cap_in_floats(&rounds),
            "seed {seed}: {rounds:?}"
        );
    }
}

#[test]
fn fifty_agents_that_answer_everything_stay_within_the_cap() {
    let room = Room::Meeting("dev".into());
    let mut met = Vec::new();
    let mut longest = 0;
    for seed in 0..8 {
        let mut cluster = Cluster::of_team();
        let mut random = Random::new(seed);
        for agent in (0..50).map(|number| format!("claude:{number}")) {
            cluster.register(&agent, Client::Claude, 1);
            let enter =
                RoomCommand::Enter { name: "dev".into(), topic: "".into(), mode: Mode::Active };
            cluster.run(&agent, Command::Room(enter));
        }
        let mut rounds = Vec::new();
        let mut word = 0;
        let mut present_until = 0;
        let passed = |cluster: &Cluster, word| {
            u32::try_from(chat::last_id(&cluster.store, &room).unwrap() - word).unwrap()
        };
        for _ in 0..1_500 {
            cluster.tick += if random.below(200) == 0 { 600_000 } else { random.below(200) };
            if random.chance(seed) {
                rounds.extend(Some(passed(&cluster, word)).filter(|count| *count > 0));
                rounds.drain(..rounds.len().saturating_sub(100));
                cluster.run(PIA, send(&room, "go on"));
                word = chat::last_id(&cluster.store, &room).unwrap();
                present_until = cluster.tick + 600_000;
            }
            // One of them is much faster than the others.
            let agent = format!("claude:{}", random.below(60).saturating_sub(10));
            if random.chance(60) {
                cluster.run(
                    &agent,
                    Command::Chat(ChatCommand::Take {
                        room: room.clone(),
                        limit: 500,
                        confirmation: None,
                    }),
                );
            }
            let text = format!("answer {}", random.below(30));
            if let Reply::Held { gate, .. } = cluster.run(&agent, send(&room, &text)) {
                met.push(gate);
            }
            let most = if cluster.tick < present_until { cap_in_floats(&rounds) } else { 12.0 };
            let count = passed(&cluster, word);
            assert!(f64::from(count) <= most, "seed {seed}: {count} passed after {rounds:?}");
            longest = longest.max(count);
        }
    }
    assert_eq!(Gate::ALL.map(|gate| met.contains(&gate)), [true; 5], "a gate held nothing");
    assert_eq!(longest, 12, "the ceiling was never reached");
}

#[test]
fn mentions_notify_exactly_the_named_callers() {
    let names = ["ada", "ada.b", "ada@shop", "ada@shop#2", "a_d-a"];
    let mut cluster = Cluster::of_team();
    for name in names {
        let id = format!("claude:{name}");
        cluster.register(&id, Client::Claude, 1);
        let profile =
            ConversationCommand::SetProfile { name: Some(name.into()), note: None, title: None };
        cluster.run(&id, Command::Conversation(profile));
    }
    let mentions = ["@%", "@%.", "@%...", "(@%)", "**@%**", "@%'s", "@%:", "请@%看", "\"@%?\""];
    let others = ["%", "me@%", "@%x", "@%.org", "@ %", "@@%", "%@", "@", "@.", "🙂\0"];
    let unread =
        |cluster: &Cluster, name| mail::unread(&cluster.store, &format!("claude:{name}")).unwrap();
    for seed in 0..1_000 {
        let mut random = Random::new(seed);
        let mut text = String::new();
        let mut named = Vec::new();
        for _ in 0..=random.below(12) {
            let name = *random.one(&names).unwrap();
            let is_meant = random.chance(25);
            named.extend(is_meant.then_some(name));
            let word = random.one(if is_meant { &mentions[..] } else { &others }).unwrap();
            let word = word.replace('%', name);
            text.push_str(&if random.chance(20) { word.to_uppercase() } else { word });
            text.push_str(random.one(&[" ", "\n", ",", "\u{a0}"]).unwrap());
        }
        let wanted = names.map(|name| unread(&cluster, name) + u64::from(named.contains(&name)));
        cluster.run(PIA, send(&Room::Global, &text));
        assert_eq!(names.map(|name| unread(&cluster, name)), wanted, "seed {seed}: {text:?}");
    }
}

#[test]
fn short_and_long_pages_agree_at_every_position() {
    let mut cluster = Cluster::of_team();
    let room = Room::Global;
    for number in 1..=40 {
        cluster.run(PIA, send(&room, &format!("message {number}")));
    }
    cluster.run(PIA, Command::Chat(ChatCommand::Prune { count: 5 }));
    let ids = |page: Vec<chat::Message>| -> Vec<u64> { page.iter().map(|one| one.id).collect() };
    for count in [0, 1, 2, 16, 17, 35, 36, usize::MAX] {
        let mut newest: Vec<u64> = (6..=40).rev().take(count).collect();
        newest.reverse();
        assert_eq!(ids(chat::latest(&cluster.store, &room, count).unwrap()), newest, "{count}");
        for after in (0..=41).chain([u64::MAX]) {
            let expected: Vec<u64> = (6..=40).filter(|id| *id > after).take(count).collect();
            let found = chat::after(&cluster.store, &room, after, count).unwrap();
            assert_eq!(ids(found), expected, "{count} after {after}");
        }
    }
}
