//! The messages that open a question, and those that close it.

use nexus_domain::command::mail::MailCommand;
use nexus_domain::command::{Category, ChatCommand, Command, Room};
use nexus_domain::limits::questions::{ASKERS_MAX, DIRECT_TICKS, OPEN_MAX, PASSED_MAX};
use nexus_domain::mail::{self, Envelope, Subject};
use nexus_domain::questions::{self, Silence, has_question_mark};
use nexus_domain::{Reply, invariants};

use crate::logs::owners::{ALPHA, Owners, Sender, WORKER};
use crate::logs::peers::{CLEARED, PEER, message, replace, send, set_turn_limit, start};
use crate::logs::plans::fire_timers;

fn read(owners: &mut Owners, reader: Sender) {
    owners.run(
        reader,
        Command::Mail(MailCommand::Take { limit: 50, confirmation: None, is_late: None }),
    );
}

fn envelope(owners: &Owners, id: u64) -> Envelope {
    mail::envelope(&owners.store, id).unwrap().unwrap().1
}

fn open(owners: &Owners, (_, asker): Sender) -> Vec<u64> {
    assert_eq!(invariants::check(&owners.store).unwrap(), [""; 0]);
    questions::asked_by(&owners.store, asker).unwrap().iter().map(|it| it.message).collect()
}

/// Returns the questions of which an asker was told that they have no answer.
fn reported(owners: &Owners, (_, asker): Sender) -> Vec<u64> {
    let mut ids = Vec::new();
    for (owner, envelope, _) in mail::all(&owners.store).map(Result::unwrap) {
        if let Some(Subject::Unanswered(id)) = envelope.subject
            && owner == asker
        {
            ids.push(id);
        }
    }
    ids
}

#[test]
fn question_mark_in_code_asks_nothing() {
    for text in [
        "Done. The type is now:\n```ts\ncoupon?: string;\n```",
        "Done:\n  ~~~\n  a ? b : c\n  ~~~\n",
        "````md\n```\nWhy?\n```\n````",
        "The log ends with:\n```\nContinue?",
        "Here: ```\nlimit ?? 20\n``` is all.",
        "It uses `parse(text)?` and `limit ?? 20`.",
        "It prints ``a ` b?`` and `好吗？`.",
        "See https://example.com/?a=1",
    ] {
        assert!(!has_question_mark(text), "{text}");
    }
    for text in [
        "May I run `make seed`?",
        "Is `a?` right? It uses `b`.",
        "```\na?: b\n```\nIs that right?",
        "Is this right?\n```\na\n```",
        "A stray ` here.\nIs it bad?\nAnd ` here.",
        "Is ``` a fence?",
        "Is it ~5 or ~~6?~~ or in ~/src",
        "`x` 好吗？",
    ] {
        assert!(has_question_mark(text), "{text}");
    }
}

#[test]
fn every_message_records_whether_it_asks() {
    let mut owners = start();
    for (text, says_so, expected) in [
        ("Review cart.py.", Some(true), true),
        ("Review fees.py.", Some(true), true),
        ("Which fee?", None, true),
        ("It is `fee?`.", None, false),
    ] {
        let sent = owners.run(WORKER, message(PEER.1, text, says_so));
        let Reply::Sent { id, .. } = sent else { panic!("{sent:?}") };
        assert_eq!(envelope(&owners, id).is_question, expected, "{text}");
        assert_eq!(open(&owners, WORKER).contains(&id), expected, "{text}");
    }
}

#[test]
fn plain_message_answers_only_a_question_that_was_shown() {
    let mut owners = start();
    let question = send(&mut owners, WORKER, PEER, "Is staging green?");
    let news = send(&mut owners, PEER, WORKER, "The nightly build has finished.");
    assert_eq!((envelope(&owners, news).reply_to, open(&owners, WORKER)), (None, vec![question]));

    read(&mut owners, PEER);
    let answer = send(&mut owners, PEER, WORKER, "Yes.");
    assert_eq!(envelope(&owners, answer).reply_to, Some(question));
    assert_eq!(envelope(&owners, question).answered_by, Some(answer));
    assert_eq!(open(&owners, WORKER), [0; 0]);
}

#[test]
fn other_reply_broadcast_or_mention_answers_no_direct_question() {
    let mut owners = start();
    let question = send(&mut owners, WORKER, PEER, "May I drop the table?");
    let message = send(&mut owners, WORKER, PEER, "I have renamed a column.");
    read(&mut owners, PEER);

    let text = || "Fine.".to_owned();
    let expects_reply = false;
    let reply =
        MailCommand::Reply { message, text: text(), expects_reply, wake: true, is_question: None };
    let broadcast = MailCommand::Broadcast { text: text(), folder: String::new(), expects_reply };
    let name = nexus_domain::people::address_of(&owners.store, WORKER.1).unwrap();
    let text = format!("@{name} fine.");
    let post = ChatCommand::Send { room: Room::Global, text, category: Category::None };
    for command in [Command::Mail(reply), Command::Mail(broadcast), Command::Chat(post)] {
        owners.run(PEER, command);
        assert_eq!(open(&owners, WORKER), [question]);
    }
}

#[test]
fn question_that_is_not_tracked_makes_a_plain_message_ambiguous_too() {
    let mut owners = start();
    let quiet = MailCommand::Send {
        to: PEER.1.into(),
        text: "Is staging green?".into(),
        expects_reply: true,
        wake: false,
        notify_when_idle: false,
        is_question: None,
    };
    owners.run(WORKER, Command::Mail(quiet));
    let tracked = send(&mut owners, WORKER, PEER, "May I drop the table?");
    read(&mut owners, PEER);
    send(&mut owners, PEER, WORKER, "Yes.");
    assert_eq!(
        (envelope(&owners, tracked).answered_by, open(&owners, WORKER)),
        (None, vec![tracked])
    );
}

#[test]
fn questions_are_bounded_and_each_tracked_one_gets_its_reason() {
    let mut owners = start();
    let ids: Vec<_> = (0..=OPEN_MAX).map(|_| send(&mut owners, WORKER, PEER, "Why?")).collect();
    assert_eq!(open(&owners, WORKER), ids[..OPEN_MAX]);
    assert!(envelope(&owners, ids[OPEN_MAX]).is_question);

    // One asker's questions take only one place at their recipient.
    for number in 1..=ASKERS_MAX {
        let id = format!("claude:asker{number}").leak();
        let asker = (ALPHA.0, &*id);
        owners.register(asker);
        send(&mut owners, asker, PEER, "Why?");
        assert_eq!(open(&owners, asker).len(), usize::from(number < ASKERS_MAX));
    }

    owners.skip(DIRECT_TICKS);
    // The clock moves only with an entry.
    owners.run(ALPHA, set_turn_limit(false));
    fire_timers(&mut owners);
    assert_eq!(reported(&owners, WORKER), ids[..OPEN_MAX]);
    let receipt = mail::receipt(&owners.store, WORKER.1, ids[0]).unwrap().unwrap();
    assert_eq!((receipt.silence, open(&owners, WORKER)), (Some(Silence::TimedOut), vec![]));
}

#[test]
fn successor_takes_over_several_questions_and_the_asker_hears_of_the_rest() {
    let mut owners = start();
    let ids: Vec<_> = (0..OPEN_MAX).map(|_| send(&mut owners, PEER, WORKER, "Why?")).collect();
    let own: Vec<_> = (0..OPEN_MAX).map(|_| send(&mut owners, WORKER, PEER, "How?")).collect();
    read(&mut owners, WORKER);
    owners.run(ALPHA, replace(WORKER, CLEARED));
    fire_timers(&mut owners);

    let copies = open(&owners, PEER).into_iter().map(|id| envelope(&owners, id).copy_of.unwrap());
    assert_eq!(Vec::from_iter(copies), ids[..PASSED_MAX]);
    assert_eq!(reported(&owners, PEER), ids[PASSED_MAX..]);
    assert_eq!(open(&owners, CLEARED), own);
}
