//! Threads of direct messages: unread counts, deletion, and what survives a handover.

use nexus_domain::command::{Command, ConversationCommand, MailCommand};
use nexus_domain::mail::{self, threads};
use nexus_domain::{Reply, invariants};
use proptest::prelude::*;

use crate::logs::owners::{ALPHA, ANNA, BEN, BETA, GUEST, Owners, Sender, WORKER};
use crate::logs::peers::{CLEARED, PEER, delete, mark_seen, replace, send, start};

fn texts(owners: &Owners, (_, person): Sender, (_, with): Sender) -> Vec<String> {
    let ids = threads::after(&owners.store, (person, with), 0, usize::MAX).unwrap();
    ids.iter().filter_map(|id| threads::message(&owners.store, *id).unwrap().text).collect()
}

fn unread(owners: &Owners, (_, person): Sender, (_, with): Sender) -> u64 {
    threads::get(&owners.store, (person, with)).unwrap().map_or(0, |thread| thread.unread)
}

fn is_stored(owners: &Owners, id: u64) -> bool {
    mail::envelope(&owners.store, id).unwrap().is_some()
}

fn take(limit: u32) -> Command {
    Command::Mail(MailCommand::Take { limit, confirmation: None, is_late: None })
}

#[track_caller]
fn check(owners: &Owners) {
    assert_eq!(invariants::check(&owners.store).unwrap(), [""; 0]);
}

#[test]
fn person_reads_one_thread_and_the_next_read_skips_it() {
    let mut owners = start();
    owners.run(ANNA, take(50));
    send(&mut owners, WORKER, ANNA, "first");
    let chatter: Vec<_> = (0..200).map(|_| send(&mut owners, PEER, ANNA, "chatter")).collect();
    let last = send(&mut owners, WORKER, ANNA, "last");

    owners.run(BEN, mark_seen(&chatter));
    assert_eq!(unread(&owners, ANNA, PEER), 200);
    owners.refuse(WORKER, mark_seen(&chatter), "only a person");
    owners.run(ANNA, mark_seen(&chatter));
    assert_eq!((unread(&owners, ANNA, PEER), unread(&owners, ANNA, WORKER)), (0, 2));
    assert_eq!(mail::unread(&owners.store, ANNA.1), Ok(2));

    owners.run(ANNA, take(1));
    let next = mail::next(&owners.store, ANNA.1, 1, None).unwrap().fresh;
    assert_eq!(mail::load(&owners.store, ANNA.1, next, 1).unwrap()[0].envelope.id, last);
    check(&owners);
}

#[test]
fn deletion_leaves_the_other_person_and_later_messages_alone() {
    let mut owners = start();
    let to_ben = send(&mut owners, ANNA, BEN, "to ben");
    let to_anna = send(&mut owners, BEN, ANNA, "to anna");
    send(&mut owners, BEN, ANNA, "later");

    let deleted = owners.run(ANNA, delete(BEN, to_anna));
    assert_eq!(deleted, Reply::Pruned { removed: 2, remaining: 1 });
    assert_eq!(texts(&owners, ANNA, BEN), ["later"]);
    assert_eq!(texts(&owners, BEN, ANNA), ["to ben", "to anna", "later"]);
    assert_eq!((unread(&owners, ANNA, BEN), unread(&owners, BEN, ANNA)), (1, 1));
    check(&owners);

    owners.run(BEN, delete(ANNA, u64::MAX));
    assert!(!is_stored(&owners, to_ben) && !is_stored(&owners, to_anna));
    assert_eq!(texts(&owners, ANNA, BEN), ["later"]);
    check(&owners);
}

#[test]
fn agent_still_gets_a_deleted_message_that_it_has_not_read() {
    let mut owners = start();
    let read = send(&mut owners, ANNA, PEER, "read");
    owners.run(PEER, take(50));
    let answer = send(&mut owners, PEER, ANNA, "answer");
    let waiting = send(&mut owners, ANNA, PEER, "waiting");

    owners.run(ANNA, delete(PEER, u64::MAX));
    assert_eq!(threads::get(&owners.store, (ANNA.1, PEER.1)), Ok(None));
    assert_eq!([read, answer, waiting].map(|id| is_stored(&owners, id)), [false, false, true]);
    assert_eq!(mail::unread(&owners.store, PEER.1), Ok(1));
    check(&owners);
}

#[test]
fn thread_is_found_by_its_latest_name_until_it_is_deleted() {
    let mut owners = start();
    let is_found = |owners: &Owners, (_, person): Sender, name: &str| {
        let found = threads::named(&owners.store, person, name).unwrap();
        found.iter().any(|thread| thread.other.id == PEER.1)
    };
    for name in ["potter", "glazer@kiln"] {
        let name = Some(name.to_owned());
        let rename = ConversationCommand::SetProfile { name, note: None, title: None };
        owners.run(PEER, Command::Conversation(rename));
        send(&mut owners, ANNA, PEER, "hello");
        check(&owners);
    }

    for name in ["glazer", "Glazer@Kiln"] {
        assert!(is_found(&owners, ANNA, name), "{name}");
    }
    for name in ["potter", "glaze", "glazer@k", "kiln"] {
        assert!(!is_found(&owners, ANNA, name), "{name}");
    }
    assert!(!is_found(&owners, BEN, "glazer"));

    owners.run(ANNA, delete(PEER, u64::MAX));
    assert!(!is_found(&owners, ANNA, "glazer"));
    check(&owners);
}

#[test]
fn only_the_person_on_their_own_machine_deletes() {
    let mut owners = start();
    send(&mut owners, PEER, ANNA, "kept");
    owners.refuse(WORKER, delete(PEER, u64::MAX), "only a person");
    owners.refuse(GUEST, delete(PEER, u64::MAX), "delete direct messages");
    let on_beta = (BETA.0, ANNA.1);
    assert!(owners.send(on_beta, delete(PEER, u64::MAX)).is_err());
    assert_eq!(texts(&owners, ANNA, PEER), ["kept"]);
}

#[test]
fn handover_keeps_the_messages_that_it_does_not_pass_on() {
    let mut owners = start();
    let sent: Vec<_> = (0..20).map(|_| send(&mut owners, ANNA, WORKER, "note")).collect();
    owners.run(ALPHA, replace(WORKER, CLEARED));

    assert!(sent.iter().all(|id| is_stored(&owners, *id)));
    assert_eq!((texts(&owners, ANNA, WORKER).len(), texts(&owners, ANNA, CLEARED).len()), (20, 16));
    check(&owners);
}

proptest! {
    #![proptest_config(ProptestConfig {
        failure_persistence: None,
        ..ProptestConfig::with_cases(24)
    })]

    #[test]
    fn indexes_follow_any_order_of_reads_and_deletions(
        steps in proptest::collection::vec((0..8_u8, 0..4_usize, 0..4_usize, 0..12_u64), 60),
    ) {
        let mut owners = start();
        let all = [ANNA, BEN, WORKER, PEER];
        for (kind, own, other, back) in steps {
            let id = mail::last_id(&owners.store).unwrap().saturating_sub(back);
            let command = match kind {
                0..=3 => crate::logs::peers::message(all[other].1, "text?", None),
                4 => take(2),
                5 => mark_seen(&[id, id + 2]),
                6 => delete(all[other], id),
                _ => Command::Mail(MailCommand::Reply {
                    message: id,
                    text: "yes".into(),
                    expects_reply: false,
                    wake: false,
                    is_question: None,
                }),
            };
            owners.send(all[own], command).ok();
            check(&owners);
        }
    }
}
