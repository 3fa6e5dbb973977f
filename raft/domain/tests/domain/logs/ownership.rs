//! A log with owners, origins, requests for permission, and a lost machine.

use nexus_domain::command::meetings::{Invitees, TurnAnswer};
use nexus_domain::command::profiles::{Host, ProfileSettings};
use nexus_domain::command::repos::{AddRepo, RepoSettings};
use nexus_domain::command::{
    Category, ChatCommand, ClusterCommand, Command, MeetingCommand, ProfileCommand, RepoCommand,
    Role, Room,
};
use nexus_domain::{Entry, NodeId, Reply};

use super::owners::{ALPHA, ANNA, BEN, BETA, Owners, Sender, add, configure, holding, repo};

/// The number of commands that only this log has.
pub(crate) const COMMANDS: usize = 6;

/// Returns the log.
pub(crate) fn log() -> Vec<Entry> {
    let mut owners = start();
    let gamma = join(&mut owners, "gamma");
    owners.run(gamma, claim("person:anna"));
    owners.run(gamma, set_owner(gamma, "person:carl"));

    owners.run(ANNA, add(AddRepo { max_agents: 1, ..holding() }));
    owners.run(ALPHA, report_origin("git.example/shop"));
    owners.run(BEN, add(holding()));
    owners.run(BETA, report_origin("git/shop"));
    owners.run(ANNA, choose_origin("git/shop", true));
    owners.run(ANNA, configure(RepoSettings { check: Some("make".into()), ..Default::default() }));
    let task = owners.submit(BEN, Some(ANNA));
    owners.run(ANNA, Command::Repo(RepoCommand::Purge { task }));

    await_permissions(&mut owners);
    owners.run(BETA, Command::Cluster(ClusterCommand::RemoveLost { node: gamma.0 }));
    owners.entries
}

fn await_permissions(owners: &mut Owners) {
    let host = Some(Host { node: ALPHA.0, folder: "/shop".into() });
    let settings = Box::new(ProfileSettings { agent: "codex".into(), host, ..Default::default() });
    owners.run(ANNA, Command::Profile(ProfileCommand::Add { name: "critic".into(), settings }));
    let room = Room::Global;
    let text = "@critic look".into();
    let category = Category::None;
    owners.run(BEN, Command::Chat(ChatCommand::Send { room, text, category }));
    owners.run(ALPHA, Command::Profile(ProfileCommand::AwaitPermission { mention: 1 }));

    let member = format!("{}critic", nexus_domain::profiles::PREFIX);
    let invitees = Invitees { ids: vec![member.clone()], may_start: true, folder: None };
    let topic = "Cache".into();
    let question = "Redis?".into();
    let start =
        MeetingCommand::Convene { topic, question, ticks: 60_000, invitees, in_seat: false };
    let Reply::Meeting { id: meeting } = owners.run(BEN, Command::Meeting(start)) else { panic!() };
    let answer = TurnAnswer::AwaitsPermission;
    owners.run(
        ALPHA,
        Command::Meeting(MeetingCommand::TakeTurn { meeting, member, asked: 2, answer }),
    );
}

/// Returns the cluster of [`Owners::start`] with its owners.
pub(crate) fn start() -> Owners {
    let mut owners = Owners::start();
    owners.run(ALPHA, claim(ANNA.1));
    owners.run(BETA, claim(BEN.1));
    owners
}

/// Admits one more permanent machine.
pub(crate) fn join(owners: &mut Owners, name: &str) -> Sender {
    let key = u8::try_from(owners.entries.len() % 128).unwrap() + 128;
    let id = format!("{name:x<6}");
    let secret_hash = vec![key; 32];
    let invite =
        ClusterCommand::Invite { id: id.clone(), secret_hash, role: Role::Auto, ttl: 3_600_000 };
    owners.run(ALPHA, Command::Cluster(invite));
    let machine = (NodeId(owners.entries.last().unwrap().index + 1), "");
    owners.admit(machine, &id, name, key);
    machine
}

pub(crate) fn claim(person: &str) -> Command {
    Command::Cluster(ClusterCommand::ClaimOwner { person: person.into() })
}

pub(crate) fn set_owner((node, _): Sender, person: &str) -> Command {
    Command::Cluster(ClusterCommand::SetOwner { node, person: person.into() })
}

pub(crate) fn report_origin(address: &str) -> Command {
    Command::Repo(RepoCommand::ReportOrigin { repo: repo(), address: address.into() })
}

pub(crate) fn choose_origin(address: &str, is_alias: bool) -> Command {
    Command::Repo(RepoCommand::ChooseOrigin { repo: repo(), address: address.into(), is_alias })
}
