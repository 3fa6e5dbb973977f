//! Webhooks on one person's machines, and after a restore.

use nexus_domain::command::agents::{Grantee, Level};
use nexus_domain::command::notifications::{Format, SecretUrl, Webhook};
use nexus_domain::command::{AgentCommand, Command, ConsentCommand, NotificationCommand};
use nexus_domain::membership::{self, NewCluster};
use nexus_domain::{NodeId, Overlay, audit, notifications};

use crate::logs::owners::{ALPHA, ANNA, BEN, BETA, Owners};

const RESTORED: NodeId = NodeId(1_000);

fn add(topic: &str) -> Command {
    let url = SecretUrl(format!("http://127.0.0.1/{topic}"));
    let link = "http://127.0.0.1".into();
    let webhook = Webhook { url, format: Format::Json, link, omits_text: false };
    Command::Notification(NotificationCommand::Add(webhook))
}

/// Restores the state on a machine, and returns the machine and the sender of each webhook.
fn restore(owners: &Owners, name: &str) -> Vec<(NodeId, Option<NodeId>)> {
    let new = NewCluster {
        cluster: "new",
        authority: b"authority",
        public_key: b"key",
        name,
        host: name,
        at: 0,
        action: "cluster.restore",
    };
    let mut state = Overlay::new(&owners.store);
    membership::rebuild(&mut state, RESTORED, &new).unwrap().unwrap();
    let all = notifications::targets(&state).unwrap();
    all.iter().map(|it| (it.node, notifications::sender(&state, it).unwrap())).collect()
}

#[test]
fn webhooks_work_on_both_machines_of_a_person_and_after_a_restore() {
    let mut owners = Owners::start();
    let on_beta = (BETA.0, ANNA.1);
    owners.run(ANNA, add("first"));
    // These are the grants of `--mine`.
    for (sender, other) in [(ANNA, BETA.0), (on_beta, ALPHA.0)] {
        let allow = AgentCommand::Allow { who: Grantee::Member(other), level: Level::Steer };
        owners.register(sender);
        owners.run(sender, Command::Agents(allow));
    }
    owners.run(on_beta, add("second"));
    for target in notifications::targets(&owners.store).unwrap() {
        for node in [ALPHA.0, BETA.0] {
            assert!(notifications::may_send(&owners.store, node, &target).unwrap());
        }
    }
    for name in ["beta", "replacement"] {
        assert_eq!(restore(&owners, name), [(RESTORED, Some(RESTORED)); 2], "{name}");
    }
}

#[test]
fn restore_keeps_a_colleagues_webhook_and_sends_to_it_only_with_trust() {
    let mut owners = Owners::start();
    owners.run(ANNA, add("anna"));
    owners.run(BEN, add("ben"));
    let own = (RESTORED, Some(RESTORED));
    assert_eq!(restore(&owners, "beta"), [(ALPHA.0, None), own]);
    let trust = ConsentCommand::Trust { machine: Some(ALPHA.0), by: BEN.1.into() };
    owners.run(BETA, Command::Consent(trust));
    assert_eq!(restore(&owners, "beta"), [(ALPHA.0, Some(RESTORED)), own]);
}

#[test]
fn refused_webhook_for_a_colleague_is_audited() {
    let mut owners = Owners::start();
    let on_beta = (BETA.0, ANNA.1);
    owners.register(on_beta);
    owners.refuse(on_beta, add("anna"), "does not trust");
    let last = audit::entries(&owners.store).unwrap().pop().unwrap();
    assert!(last.is_refused && last.action == "webhook", "{last:?}");
}
