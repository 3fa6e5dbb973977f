//! State version 26: instances as peers, sessions that replace each other, and the rules of rooms
//! for direct messages.

use nexus_domain::command::mail::MailCommand;
use nexus_domain::command::meetings::{Invitees, MeetingCommand};
use nexus_domain::command::{Command, Status};
use nexus_domain::limits::DAY_TICKS;
use nexus_domain::mail::ReceiptState;
use nexus_domain::{Reply, conversations, invariants, mail, meetings, questions};

use crate::logs::owners::{ALPHA, ANNA, BEN, BETA, Owners, Sender, TOKEN, WORKER};
use crate::logs::peers::{
    BOT, CLEARED, PEER, appear, mark_shown, message, prompted, register_instance, replace, send,
    set_turn_limit, start,
};
use crate::logs::plans::fire_timers;

fn texts_of(owners: &Owners, (_, reader): Sender) -> Vec<String> {
    let all = mail::all(&owners.store).map(Result::unwrap);
    all.filter(|(owner, ..)| owner == reader).filter_map(|(.., text)| text).collect()
}

fn name_of(owners: &Owners, (_, id): Sender) -> String {
    conversations::caller_row(&owners.store, id).unwrap().unwrap().name
}

fn awaited_by(owners: &Owners, (_, asker): Sender) -> Vec<String> {
    let open = questions::asked_by(&owners.store, asker).unwrap();
    open.into_iter().map(|question| question.recipient).collect()
}

fn unread(owners: &Owners, (_, reader): Sender) -> u64 {
    let skipped = mail::read_out_of_order(&owners.store, reader).unwrap().unwrap_or_default();
    mail::unread(&owners.store, reader).unwrap() - skipped.len() as u64
}

fn reply(owners: &mut Owners, from: Sender, message: u64, text: &str) -> u64 {
    let text = text.into();
    let reply =
        MailCommand::Reply { message, text, expects_reply: true, wake: true, is_question: None };
    let sent = owners.run(from, Command::Mail(reply));
    let Reply::Sent { id, .. } = sent else { panic!("{sent:?}") };
    id
}

/// Sends a message that its recipient reads, and returns whether it wakes that recipient.
fn wakes(owners: &mut Owners, from: Sender, to: Sender, text: &str) -> bool {
    let id = send(owners, from, to, text);
    owners.run((to.0, ""), mark_shown(to, &[id]));
    mail::envelope(&owners.store, id).unwrap().unwrap().1.wake
}

/// Lets each agent message the next for as long as it is woken, and returns the number of wakes.
fn ring(owners: &mut Owners, agents: &[Sender], text: &str) -> usize {
    let pairs = agents.iter().cycle().zip(agents.iter().cycle().skip(1));
    pairs.take(100).take_while(|(from, to)| wakes(owners, **from, **to, text)).count()
}

fn pass_days(owners: &mut Owners, days: u64) {
    owners.skip(days * DAY_TICKS);
    // The clock moves only with an entry.
    owners.run(ALPHA, set_turn_limit(false));
    fire_timers(owners);
}

fn convene(owners: &mut Owners, by: Sender, members: &[Sender]) -> String {
    let ids = members.iter().map(|(_, id)| (*id).to_owned()).collect();
    let start = MeetingCommand::Convene {
        topic: "API".into(),
        question: "REST?".into(),
        ticks: 60_000,
        invitees: Invitees { ids, may_start: false, folder: None },
        in_seat: false,
    };
    let started = owners.run(by, Command::Meeting(start));
    let Reply::Meeting { id } = started else { panic!("{started:?}") };
    id
}

#[test]
fn instance_has_an_inbox_only_once_it_is_a_peer() {
    let mut owners = start();
    owners.refuse(BOT, message(WORKER.1, "Hello", None), "session");
    owners.refuse(WORKER, message(BOT.1, "Hello", None), "cannot receive direct messages");

    owners.run(BOT, appear("bot"));
    assert_eq!(owners.run(BOT, appear("other")), Reply::Named { name: "bot".into() });
    owners.run(WORKER, message("bot", "Which fee?", None));
    send(&mut owners, WORKER, BOT, "By its id.");
    assert_eq!(texts_of(&owners, BOT), ["Which fee?", "By its id."]);
    assert_eq!(awaited_by(&owners, WORKER), [BOT.1]);

    let meeting = convene(&mut owners, ANNA, &[BOT, WORKER]);
    assert_eq!(meetings::owed_by(&owners.store, BOT.1).unwrap()[0].0, meeting);
    assert_eq!(invariants::check(&owners.store).unwrap(), [""; 0]);
}

#[test]
fn instance_never_takes_the_name_of_another() {
    let mut owners = start();
    owners.run(BOT, appear("bot"));
    for (id, wanted, expected) in [
        ("second", "bot", "bot#2"),
        ("third", "anna", "anna@mcp"),
        ("fourth", "12", "12@mcp"),
        ("fifth", "box", "box#2"),
        ("client~token.box", "anna", "box#3"),
    ] {
        register_instance(&mut owners, (ALPHA.0, id));
        owners.run((ALPHA.0, id), appear(wanted));
        assert_eq!(name_of(&owners, (ALPHA.0, id)), expected);
    }
}

#[test]
fn only_a_question_mark_or_the_senders_word_opens_a_question() {
    let mut owners = start();
    send(&mut owners, WORKER, PEER, "FYI: see https://example.com/?a=1");
    assert_eq!(awaited_by(&owners, WORKER), [""; 0]);
    owners.run(WORKER, message(PEER.1, "Name the fee.", Some(true)));
    send(&mut owners, CLEARED, PEER, "Which fee?");
    assert_eq!([awaited_by(&owners, WORKER), awaited_by(&owners, CLEARED)], [[PEER.1], [PEER.1]]);
}

#[test]
fn loop_stops_waking_and_tells_a_person_once() {
    for (agents, text, expected) in [
        (&[WORKER, PEER][..], "Thanks!", 12),
        (&[WORKER, PEER, CLEARED], "Thanks!", 12),
        // The answer to the last question still wakes its asker.
        (&[WORKER, PEER], "Thanks! Anything else?", 13),
    ] {
        let mut owners = start();
        assert_eq!(ring(&mut owners, agents, text), expected, "{text}");
        assert_eq!(awaited_by(&owners, WORKER).len() + awaited_by(&owners, PEER).len(), 0);

        ring(&mut owners, agents, text);
        let told = [texts_of(&owners, ANNA), texts_of(&owners, BEN)].concat();
        let told: Vec<_> = told.iter().filter(|text| text.starts_with("Loop protection")).collect();
        assert_eq!(told.len(), 1, "{told:?}");
    }
}

#[test]
fn person_or_pause_lets_agents_continue() {
    let continues = |event: fn(&mut Owners)| {
        let mut owners = start();
        ring(&mut owners, &[WORKER, PEER], "Thanks!");
        event(&mut owners);
        wakes(&mut owners, WORKER, PEER, "One more thing.")
    };
    assert!(!continues(|_| ()));
    assert!(!continues(|owners| drop(owners.run(BETA, prompted(WORKER)))), "it is not its agent");
    assert!(continues(|owners| drop(owners.run(ALPHA, prompted(WORKER)))));
    assert!(continues(|owners| assert!(wakes(owners, ANNA, WORKER, "Go on."))));
    assert!(continues(|owners| owners.skip(10 * 60 * 1_000)));
    assert!(continues(|owners| drop(owners.run(BETA, set_turn_limit(true)))));
}

#[test]
fn many_reports_and_a_programs_questions_are_no_loop() {
    let mut owners = start();
    owners.run(BOT, appear("bot"));
    for _ in 0..30 {
        assert!(wakes(&mut owners, PEER, CLEARED, "Done."));
        assert!(wakes(&mut owners, BOT, WORKER, "Which fee?"));
        assert!(wakes(&mut owners, WORKER, BOT, "It is 200."));
    }
    assert!(ring(&mut owners, &[BOT, WORKER], "Thanks!") <= 12);
}

#[test]
fn shown_or_answered_message_is_read_and_no_other() {
    let mut owners = start();
    let ids = ["Long", "Short", "Which fee?"].map(|text| send(&mut owners, PEER, WORKER, text));
    owners.run(BETA, mark_shown(WORKER, &ids));
    owners.run(ALPHA, mark_shown(CLEARED, &ids));
    assert_eq!(unread(&owners, WORKER), 3, "only its own node reports, and only its own messages");

    owners.run(ALPHA, mark_shown(WORKER, &ids[1..2]));
    reply(&mut owners, WORKER, ids[2], "200");
    assert_eq!(unread(&owners, WORKER), 1);
    owners.run(ALPHA, mark_shown(WORKER, &ids[..1]));
    assert_eq!(mail::unread(&owners.store, WORKER.1).unwrap(), 0);
    assert_eq!(invariants::check(&owners.store).unwrap(), [""; 0]);
}

#[test]
fn successor_gets_the_name_the_questions_and_the_turns() {
    let mut owners = start();
    let name = name_of(&owners, WORKER);
    let old = send(&mut owners, ANNA, WORKER, "Old news.");
    owners.run(ALPHA, mark_shown(WORKER, &[old]));
    let meeting = convene(&mut owners, ANNA, &[WORKER, PEER]);
    let to_it = send(&mut owners, BEN, WORKER, "Which fee?");
    let its_own = send(&mut owners, WORKER, PEER, "Which tax?");

    owners.run(ALPHA, replace(WORKER, CLEARED));
    fire_timers(&mut owners);
    let previous = conversations::caller_row(&owners.store, WORKER.1).unwrap().unwrap();
    assert_eq!((previous.status, name_of(&owners, CLEARED)), (Status::Offline, name));
    assert_eq!(
        (texts_of(&owners, CLEARED), unread(&owners, WORKER)),
        (vec!["Which fee?".into()], 0)
    );
    assert_eq!(meetings::owed_by(&owners.store, CLEARED.1).unwrap()[0].0, meeting);
    assert_eq!(meetings::owed_by(&owners.store, WORKER.1).unwrap(), []);

    let copy = questions::asked_of(&owners.store, CLEARED.1).unwrap()[0].message;
    let answer = reply(&mut owners, CLEARED, copy, "200");
    let receipt = mail::receipt(&owners.store, BEN.1, to_it).unwrap().unwrap();
    assert_eq!((receipt.state, receipt.answered_by), (ReceiptState::Answered, Some(answer)));
    assert_eq!(mail::envelope(&owners.store, answer).unwrap().unwrap().1.reply_to, Some(to_it));
    assert_eq!(texts_of(&owners, BEN).last().unwrap(), "200");

    reply(&mut owners, PEER, its_own, "7%");
    assert_eq!(texts_of(&owners, CLEARED), ["Which fee?", "7%"]);
    assert_eq!(awaited_by(&owners, CLEARED), [""; 0]);
    assert_eq!(invariants::check(&owners.store).unwrap(), [""; 0]);
}

#[test]
fn node_replaces_only_its_own_agents_by_their_like() {
    let mut owners = start();
    owners.refuse(BETA, replace(WORKER, PEER), "of this machine");
    owners.refuse(ALPHA, replace(ANNA, WORKER), "of this machine");
    owners.refuse(ALPHA, replace(WORKER, TOKEN), "same agent token");
    owners.refuse(ALPHA, replace(WORKER, WORKER), "another session");
    owners.refuse(CLEARED, replace(WORKER, CLEARED), "only a node");
}

#[test]
fn texts_that_were_read_outlast_a_year() {
    let mut owners = start();
    for (from, to) in [(ANNA, WORKER), (WORKER, PEER)] {
        let id = send(&mut owners, from, to, "Which fee?");
        let answer = reply(&mut owners, to, id, "200");
        owners.run((from.0, ""), mark_shown(from, &[answer]));
    }

    pass_days(&mut owners, 366);
    assert_eq!(texts_of(&owners, ANNA).last().unwrap(), "200");
    assert_eq!(texts_of(&owners, WORKER), ["Which fee?", "200"]);
    assert_eq!(texts_of(&owners, PEER), ["Which fee?"]);
}
