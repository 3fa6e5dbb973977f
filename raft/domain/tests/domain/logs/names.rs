//! A log with trust in a person, a name that is taken over, and an open request for an owner.

use nexus_domain::Entry;
use nexus_domain::command::{ClusterCommand, Command, ConsentCommand};

use super::owners::{ALPHA, ANNA, BEN, BETA};
use super::ownership::{claim, join, set_owner, start};

const CARL: &str = "person:carl";

/// Returns the log.
pub(crate) fn log() -> Vec<Entry> {
    let mut owners = start();
    let trust = ConsentCommand::TrustPerson { person: BEN.1.into(), by: ANNA.1.into() };
    owners.run(ALPHA, Command::Consent(trust));

    let lost = join(&mut owners, "gamma");
    owners.run(lost, claim(CARL));
    owners.run(ALPHA, Command::Cluster(ClusterCommand::RemoveLost { node: lost.0 }));
    let new = join(&mut owners, "delta");
    owners.run(new, claim(CARL));
    for machine in [new, ALPHA, BETA] {
        owners.run(machine, set_owner(new, CARL));
    }

    let spare = join(&mut owners, "spare");
    owners.run(spare, claim("person:dora"));
    owners.run(spare, set_owner(spare, ANNA.1));
    owners.entries
}
