//! State version 25: trips with a duration, the machine that stays on, and one person for a
//! person's own machines.

use nexus_domain::command::presence::{NodeChange, NodeState};
use nexus_domain::command::{ClusterCommand, Command, ConversationCommand};
use nexus_domain::{cluster, conversations, mail};

use crate::logs::owners::{ALPHA, ANNA, BEN, BETA, Owners, TEMPORARY};
use crate::logs::v20::{claim, set_owner};
use crate::logs::v25::{SPARE, always_on, join_as_own, merge, send, start, trip, trust};

fn texts_of(owners: &Owners, reader: &str) -> Vec<String> {
    let all = mail::all(&owners.store).map(Result::unwrap);
    all.filter(|(owner, ..)| owner == reader).filter_map(|(.., text)| text).collect()
}

#[test]
fn no_absence_and_no_change_of_voters_ends_a_trip() {
    let mut owners = start();
    owners.refuse(ALPHA, trip(1_000), "beta could not write");
    trust(&mut owners, BETA, ALPHA);
    owners.refuse(ALPHA, trip(0), "at most 365 days");
    owners.run(ALPHA, trip(1_000));

    for (node, state) in [(BETA.0, NodeState::Asleep), (ALPHA.0, NodeState::Down)] {
        let changes = vec![NodeChange { node, state }];
        owners.run(ALPHA, Command::Conversation(ConversationCommand::Nodes { changes }));
    }
    owners.run(ALPHA, Command::Cluster(ClusterCommand::Voters { voters: vec![ALPHA.0, BETA.0] }));
    assert!(cluster::traveller(&owners.store).unwrap().unwrap().trip_until.is_some());

    owners.run(ALPHA, Command::Cluster(ClusterCommand::SetAway { is_away: false }));
    assert_eq!(cluster::member(&owners.store, ALPHA.0).unwrap().unwrap().trip_until, None);
}

#[test]
fn machine_may_give_the_vote_away_but_needs_trust_to_take_it() {
    let mut owners = start();
    let chosen = |owners: &Owners| {
        let members = cluster::members(&owners.store).unwrap().into_iter();
        members.filter(|it| it.is_always_on.is_some()).map(|it| it.id).collect::<Vec<_>>()
    };
    owners.refuse(ALPHA, always_on(TEMPORARY), "--learner");
    owners.refuse(BETA, always_on(BETA), "does not trust it");
    owners.run(ALPHA, always_on(BETA));
    assert_eq!(chosen(&owners), [BETA.0]);

    trust(&mut owners, BETA, ALPHA);
    owners.run(ALPHA, always_on(ALPHA));
    assert_eq!(chosen(&owners), [ALPHA.0]);
}

#[test]
fn own_machine_has_its_inviters_owner_whatever_its_login_name() {
    let mut owners = start();
    let gamma = join_as_own(&mut owners);
    owners.run(gamma, claim("person:a.smith"));
    assert_eq!(cluster::owner_of(&owners.store, gamma.0).unwrap().unwrap(), ANNA.1);
}

#[test]
fn second_name_is_hidden_and_its_messages_reach_the_owner() {
    let mut owners = start();
    owners.register(SPARE);
    for number in 1..=34 {
        owners.run(BEN, send(SPARE.1, &format!("message {number}")));
    }
    owners.refuse(BETA, merge(SPARE), "belongs to another one");
    owners.refuse(ALPHA, merge(ANNA), "owns a machine");

    owners.run(ALPHA, merge(SPARE));
    owners.run(BEN, send(SPARE.1, "afterwards"));

    let texts = texts_of(&owners, ANNA.1);
    assert_eq!(
        (texts.len(), texts[0].as_str(), texts[33].as_str()),
        (34, "message 1", "afterwards")
    );
    assert!(texts[32].contains("2 more unread messages"), "{}", texts[32]);
    let peers = conversations::peers(&owners.store, Some(0), usize::MAX).unwrap();
    assert!(peers.iter().all(|row| row.id != SPARE.1), "{peers:?}");

    // A machine that is given to that name makes it a person again.
    owners.run(BETA, set_owner(BETA, SPARE.1));
    owners.run(ANNA, send(SPARE.1, "welcome"));
    assert_eq!(texts_of(&owners, SPARE.1).last().unwrap(), "welcome");
}
