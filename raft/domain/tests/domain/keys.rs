//! The keys of people: who may publish one, who gets a copy, and when one is replaced.

use nexus_domain::cluster::keys::{self, Distribution};
use nexus_domain::command::{ClusterCommand, Command};

use crate::logs::keys::{
    ALPHA_KEY, ANNA_KEY, BEN_KEY, BETA_KEY, GAMMA_KEY, NEXT_KEY, key, start, update,
};
use crate::logs::owners::{ALPHA, ANNA, BETA, Owners};
use crate::logs::{ownership, votes};

fn annas(owners: &Owners) -> Distribution {
    keys::distribution(&owners.store, ANNA.1).unwrap()
}

#[test]
fn first_of_two_first_keys_wins() {
    let mut owners = ownership::start();
    let gamma = votes::join_as_own(&mut owners);
    owners.refuse(ALPHA, update(ALPHA_KEY, Some(ANNA_KEY), &[]), "one for this machine");
    owners.run(ALPHA, update(ALPHA_KEY, Some(ANNA_KEY), &[(ANNA_KEY, ALPHA_KEY)]));
    let second = update(GAMMA_KEY, Some(NEXT_KEY), &[(NEXT_KEY, GAMMA_KEY)]);
    owners.refuse(gamma, second, "already has one");
    assert_eq!(annas(&owners).current, Some(key(ANNA_KEY)));
    assert_eq!(keys::person_of_key(&owners.store, &key(NEXT_KEY)), Ok(None));
}

#[test]
fn key_is_passed_on_only_by_and_to_the_machines_of_its_person() {
    let (mut owners, _gamma) = start();
    for (sender, machine, copy) in [
        (ALPHA, ALPHA_KEY, (ANNA_KEY, BETA_KEY)),
        (ALPHA, ALPHA_KEY, (ANNA_KEY, BEN_KEY)),
        (BETA, BETA_KEY, (ANNA_KEY, BETA_KEY)),
        (BETA, BETA_KEY, (ANNA_KEY, BEN_KEY)),
        (BETA, BETA_KEY, (ANNA_KEY, GAMMA_KEY)),
    ] {
        owners.refuse(sender, update(machine, None, &[copy]), "only their own keys");
    }
    // A machine that has lost its own key may replace its owner's, but not with a colleague's.
    owners.refuse(BETA, update(4, Some(ANNA_KEY), &[(ANNA_KEY, 4)]), "published before");
}

#[test]
fn removed_machine_gets_no_copy_of_the_replacement() {
    let (mut owners, gamma) = start();
    assert!(!annas(&owners).accepts_new_key());
    owners.run(gamma, Command::Cluster(ClusterCommand::Remove { node: gamma.0 }));
    assert!(annas(&owners).must_replace);

    let outdated = [(NEXT_KEY, ALPHA_KEY), (NEXT_KEY, GAMMA_KEY)];
    owners.refuse(ALPHA, update(ALPHA_KEY, Some(NEXT_KEY), &outdated), "only their own keys");
    owners.run(ALPHA, update(ALPHA_KEY, Some(NEXT_KEY), &[(NEXT_KEY, ALPHA_KEY)]));
    assert!(!annas(&owners).accepts_new_key());
    assert_eq!(keys::unlinked_keys(&owners.store, ANNA.1), Ok(vec![key(ANNA_KEY)]));

    owners.run(ALPHA, update(ALPHA_KEY, None, &[(ANNA_KEY, NEXT_KEY)]));
    assert_eq!(keys::unlinked_keys(&owners.store, ANNA.1), Ok(Vec::new()));
}

#[test]
fn earlier_keys_follow_a_new_name_only_with_the_last_machine() {
    let (mut owners, gamma) = start();
    owners.run(gamma, ownership::set_owner(gamma, "person:carl"));
    assert!(annas(&owners).must_replace);
    owners.run(gamma, update(GAMMA_KEY, Some(30), &[(30, GAMMA_KEY)]));
    owners.refuse(gamma, update(GAMMA_KEY, None, &[(ANNA_KEY, 30)]), "only their own keys");

    owners.run(ALPHA, ownership::set_owner(ALPHA, "person:ann"));
    owners.run(ALPHA, update(ALPHA_KEY, Some(40), &[(40, ALPHA_KEY), (ANNA_KEY, 40)]));
    assert_eq!(keys::is_owners_key(&owners.store, ALPHA.0, &key(ANNA_KEY)), Ok(true));
    assert_eq!(keys::is_owners_key(&owners.store, gamma.0, &key(ANNA_KEY)), Ok(false));
}
