//! A log with labels, the needs of a task and of a repository, and a trip.

use nexus_domain::Entry;
use nexus_domain::command::board::{Placement, Plan};
use nexus_domain::command::consent::ConsentCommand;
use nexus_domain::command::repos::AddRepo;
use nexus_domain::command::workers::{Hardware, Power, ProjectFacts};
use nexus_domain::command::{BoardCommand, ClusterCommand, Command, RepoCommand};
use nexus_domain::tasks::Stage;

use super::owners::{ALPHA, ANNA, BEN, BETA, add, holding};
use super::ownership;
use super::plans::{create, fire_timers, load, titled};

/// The number of commands that only this log has.
pub(crate) const COMMANDS: usize = 4;

/// Returns the log.
pub(crate) fn log() -> Vec<Entry> {
    let mut owners = ownership::start();
    let added = AddRepo { max_agents: 1, agent: "claude".into(), ..holding() };
    owners.run(ANNA, add(added.clone()));
    let hardware = Hardware { labels: vec!["linux".into()], power: Power::Battery };
    owners.run(ALPHA, Command::Board(BoardCommand::DescribeWorker(hardware)));
    let facts = ProjectFacts { needs: vec!["linux".into()], has_preview: true };
    let report = RepoCommand::ReportProject { repo: added.repo, head: added.head, facts };
    owners.run(ALPHA, Command::Repo(report));
    let placement = Some(Placement { needs: Some(vec!["GPU".into()]), ..Placement::default() });
    let task = create(&mut owners, Plan { project: "shop".into(), placement, ..titled("Train") });
    fire_timers(&mut owners);
    assert_eq!(load(&owners, task).stage(), Stage::Ready);
    owners.run(ANNA, Command::Board(BoardCommand::SetLabels(vec!["gpu".into()])));
    fire_timers(&mut owners);
    assert_eq!(load(&owners, task).stage(), Stage::InProgress);

    let leave = Command::Cluster(ClusterCommand::BeginTrip { millis: 60_000 });
    owners.refuse(ALPHA, leave.clone(), "does not trust it");
    let trust = ConsentCommand::Trust { machine: Some(ALPHA.0), by: BEN.1.into() };
    owners.run(BETA, Command::Consent(trust));
    owners.run(ALPHA, leave);
    owners.run(ALPHA, Command::Cluster(ClusterCommand::EndTrip));
    owners.entries
}
