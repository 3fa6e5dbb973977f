//! Webhooks: the machines that may send to one or change it, also after a restore.

use nexus_domain::command::{Command, NotificationCommand};
use nexus_domain::membership::{self, NewCluster};
use nexus_domain::sealed::Sealed;
use nexus_domain::{NodeId, Overlay, audit, notifications};

use crate::logs::keys::{ANNA_KEY, BEN_KEY, add_webhook, key, seal_webhook, sealed, start};
use crate::logs::owners::{ALPHA, ANNA, BEN, BETA, Owners};

const RESTORED: NodeId = NodeId(1_000);
const PLAIN_URL: &str = "http://127.0.0.1/topic";

fn may_send(owners: &Owners, node: NodeId) -> bool {
    let target = notifications::target(&owners.store, 1).unwrap().unwrap();
    notifications::may_send(&owners.store, node, &target).unwrap()
}

#[test]
fn only_the_machines_of_its_person_send_to_a_webhook() {
    for add in [add_webhook(PLAIN_URL, None), add_webhook("", Some(sealed(ANNA_KEY)))] {
        let (mut owners, gamma) = start();
        owners.run(ANNA, add);
        let senders = [ALPHA, gamma, BETA].map(|(node, _)| may_send(&owners, node));
        assert_eq!(senders, [true, true, false]);

        // A colleague could otherwise suppress notifications, or redirect them.
        let keys = vec!["item".to_owned()];
        let claim = NotificationCommand::Claim { target: 1, keys: keys.clone() };
        let done = NotificationCommand::Record { target: 1, keys, error: None, will_retry: false };
        for command in [claim, done].map(Command::Notification) {
            owners.refuse(BETA, command.clone(), "only the machines of its person");
            owners.run(gamma, command);
        }
        owners.refuse(BETA, seal_webhook(1, BEN_KEY), "only the machines of its person");
        let remove = Command::Notification(NotificationCommand::Remove { target: 1 });
        owners.refuse(BEN, remove, "another person");
    }
}

#[test]
fn url_is_encrypted_for_its_person_alone() {
    let (mut owners, _gamma) = start();
    let shared = Sealed { from: key(BEN_KEY), ..sealed(ANNA_KEY) };
    owners.refuse(ANNA, add_webhook("", Some(shared)), "your own key");
    owners.refuse(ANNA, add_webhook("", Some(sealed(BEN_KEY))), "your own key");
    owners.refuse(ANNA, add_webhook(PLAIN_URL, Some(sealed(ANNA_KEY))), "plain text");
}

#[test]
fn sealing_deletes_the_plain_url_of_an_older_release() {
    let (mut owners, gamma) = start();
    owners.run(ANNA, add_webhook(PLAIN_URL, None));
    let awaiting =
        |owners: &Owners, node| notifications::awaiting_seal(&owners.store, node).unwrap().len();
    assert_eq!([awaiting(&owners, gamma.0), awaiting(&owners, BETA.0)], [1, 0]);

    owners.run(gamma, seal_webhook(1, ANNA_KEY));
    assert_eq!(awaiting(&owners, ALPHA.0), 0);
    let has_url = |row: &[u8]| String::from_utf8_lossy(row).contains(PLAIN_URL);
    assert!(!owners.store.rows().any(|(_, row)| has_url(row)));
}

#[test]
fn restored_machine_seals_only_its_owners_plain_webhook() {
    let (mut owners, _gamma) = start();
    owners.run(ANNA, add_webhook(PLAIN_URL, None));
    owners.run(BEN, add_webhook(PLAIN_URL, None));
    let new = NewCluster {
        cluster: "new",
        authority: b"authority",
        public_key: b"key",
        name: "beta",
        host: "beta",
        at: 0,
        action: "cluster.restore",
    };
    let mut state = Overlay::new(&owners.store);
    membership::rebuild(&mut state, RESTORED, &new).unwrap().unwrap();
    assert_eq!(notifications::targets(&state).unwrap().len(), 2);
    let awaiting = notifications::awaiting_seal(&state, RESTORED).unwrap();
    assert_eq!(Vec::from_iter(awaiting.iter().map(|it| it.person.as_str())), [BEN.1]);
}

#[test]
fn webhook_for_a_colleague_is_refused_and_audited() {
    let (mut owners, _gamma) = start();
    let on_beta = (BETA.0, ANNA.1);
    owners.send(on_beta, add_webhook("", Some(sealed(BEN_KEY)))).unwrap_err();
    owners.refuse(BEN, add_webhook("", Some(sealed(ANNA_KEY))), "your own key");
    assert_eq!(notifications::targets(&owners.store), Ok(Vec::new()));
    let last = audit::entries(&owners.store).unwrap().pop().unwrap();
    assert!(last.is_refused && last.action == "webhook", "{last:?}");
}
