//! A log with a repository gets a container, changes it and loses it.

use nexus_domain::command::repos::{AddRepo, Container, ContainerChoice, NetworkAccess};
use nexus_domain::command::{Command, RepoCommand};
use nexus_domain::{CommitId, Entry, RepoId};

use super::{Call, base};

/// Returns the log.
pub(crate) fn log() -> Vec<Entry> {
    let limited = Container {
        image: Some("registry.example.com/shop/dev:1".into()),
        millicores: Some(1_500),
        memory_mib: Some(2_048),
        processes: Some(512),
        network: NetworkAccess::Agent,
    };
    let offline = Container { network: NetworkAccess::None, ..Container::default() };
    let choices = [
        ContainerChoice::Set(Container::default()),
        ContainerChoice::Set(offline),
        ContainerChoice::Remove,
        ContainerChoice::Keep,
        ContainerChoice::Set(limited),
    ];
    let calls = base::founding().into_iter().chain(choices.map(add));
    base::entries((12u64..).zip(calls), u64::MAX)
}

fn add(choice: ContainerChoice) -> Call {
    let add = AddRepo {
        repo: RepoId("a".repeat(40)),
        name: "shop".into(),
        folder: "/shop".into(),
        branch: "main".into(),
        head: CommitId("1".repeat(40)),
        agent: "codex".into(),
        max_agents: 1,
        skips_approvals: true,
        container: Some(choice),
        ..AddRepo::default()
    };
    ("person:anna", Command::Repo(RepoCommand::Add(Box::new(add))))
}
