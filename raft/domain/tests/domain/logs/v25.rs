//! A log of state version 25: the machine that stays on, a trip with a duration, an invite for an
//! own machine, and a second name.

use nexus_domain::command::mail::MailCommand;
use nexus_domain::command::{ClusterCommand, Command, ConsentCommand, Role};
use nexus_domain::{Entry, NodeId};

use super::owners::{ALPHA, BEN, BETA, Owners, Sender};
use super::v20;

/// The number of commands that this state version adds.
pub(crate) const COMMANDS: usize = 4;
/// A person whom Anna's machine has created, and who owns no machine.
pub(crate) const SPARE: Sender = (ALPHA.0, "person:anna-alpha");

/// Returns the log.
pub(crate) fn log() -> Vec<Entry> {
    let mut owners = start();
    owners.run(ALPHA, always_on(BETA));
    trust(&mut owners, BETA, ALPHA);
    owners.run(ALPHA, trip(86_400_000));

    let gamma = join_as_own(&mut owners);
    let voters = vec![ALPHA.0, BETA.0, gamma.0];
    owners.run(ALPHA, Command::Cluster(ClusterCommand::Voters { voters }));

    owners.register(SPARE);
    owners.run(BEN, send(SPARE.1, "Lunch?"));
    owners.run(ALPHA, merge(SPARE));
    owners.run(BEN, send(SPARE.1, "At noon."));
    owners.entries
}

/// Returns the cluster of [`v20::start`] at state version 25.
pub(crate) fn start() -> Owners {
    let mut owners = v20::start();
    (21..=25).for_each(|to| owners.upgrade(to));
    owners
}

/// Admits a machine with an invite of Anna's for one of her own.
pub(crate) fn join_as_own(owners: &mut Owners) -> Sender {
    let id = "mnopqr".to_owned();
    let secret_hash = vec![9; 32];
    let invite =
        ClusterCommand::Invite { id: id.clone(), secret_hash, role: Role::Voter, ttl: 60_000 };
    owners.run(ALPHA, Command::Cluster(invite));

    let share = Command::Cluster(ClusterCommand::ShareOwner { invite: id.clone() });
    owners.refuse(BETA, share.clone(), "another machine");
    owners.run(ALPHA, share);

    let machine = (NodeId(owners.entries.last().unwrap().index + 1), "");
    owners.admit(machine, &id, "gamma", 9);
    machine
}

pub(crate) fn trust(owners: &mut Owners, truster: Sender, (machine, _): Sender) {
    let trust = ConsentCommand::Trust { machine: Some(machine), by: "owner".into() };
    owners.run(truster, Command::Consent(trust));
}

pub(crate) fn always_on((node, _): Sender) -> Command {
    Command::Cluster(ClusterCommand::SetAlwaysOn { node })
}

pub(crate) fn trip(millis: u64) -> Command {
    Command::Cluster(ClusterCommand::BeginTrip { millis })
}

pub(crate) fn merge((_, person): Sender) -> Command {
    Command::Cluster(ClusterCommand::MergePerson { person: person.into() })
}

pub(crate) fn send(to: &str, text: &str) -> Command {
    Command::Mail(MailCommand::Send {
        to: to.into(),
        text: text.into(),
        expects_reply: false,
        wake: false,
        notify_when_idle: false,
        is_question: None,
    })
}
