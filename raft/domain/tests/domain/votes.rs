//! Trips with a duration, the machine that stays on, and one person for a
//! person's own machines.

use nexus_domain::cluster;
use nexus_domain::command::presence::{NodeChange, NodeState};
use nexus_domain::command::{ClusterCommand, Command, ConversationCommand};

use crate::logs::owners::{ALPHA, ANNA, BETA, Owners, TEMPORARY};
use crate::logs::ownership::{claim, start};
use crate::logs::votes::{always_on, join_as_own, trip, trust};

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

    owners.run(ALPHA, Command::Cluster(ClusterCommand::EndTrip));
    assert_eq!(cluster::member(&owners.store, ALPHA.0).unwrap().unwrap().trip_until, None);
}

#[test]
fn machine_may_give_the_vote_away_but_needs_trust_to_take_it() {
    let mut owners = start();
    let chosen = |owners: &Owners| {
        let members = cluster::members(&owners.store).unwrap().into_iter();
        members.filter(|it| it.is_always_on).map(|it| it.id).collect::<Vec<_>>()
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
