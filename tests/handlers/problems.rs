//! A repository's problem keeps its cause on its way through the log.

use nexus_domain::command::repos::{AddRepo, RepoCommand};
use nexus_domain::{Actor, Cause, Command, CommitId, Problem, RepoId, repos};
use nexus_raft::Request;
use nexus_tests::api::bus::person_call;
use serde_json::json;

use crate::node::Node;

#[tokio::test(flavor = "multi_thread")]
async fn cause_of_a_problem_is_stored_whatever_its_text() {
    let node = Node::without_jobs("desk").await;
    let cluster = node.cluster();
    person_call(&node, "set_profile", json!({"name": "pat"})).await;
    let repo = RepoId("a".repeat(40));
    let add = AddRepo {
        repo: repo.clone(),
        name: "shop".into(),
        folder: "/shop".into(),
        branch: "main".into(),
        head: CommitId("1".repeat(40)),
        agent: "codex".into(),
        max_agents: 1,
        ..AddRepo::default()
    };
    let command = Command::Repo(RepoCommand::Add(Box::new(add)));
    let actor = Actor::Caller("person:pat".into());
    cluster.propose(Request { actor, id: None, command }).await.unwrap();

    let cause = Cause::Forge { node: Some(cluster.node()), is_login: true };
    let problem = Some(Problem::new(cause, "a text that names no cause".into()));
    let stuck = RepoCommand::SetStuck { repo: repo.clone(), branch: None, problem };
    nexus_node_repos::propose(cluster, stuck).await.unwrap();

    let row = cluster.read_local(|state| repos::repository(state, &repo)).unwrap().unwrap();
    assert_eq!(row.forge_problem.unwrap().cause(), Some(cause));
}
