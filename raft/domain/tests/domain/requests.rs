//! Queries of request records, with which a node repeats a call that it derived from the state.

use nexus_domain::command::board::Move;
use nexus_domain::command::{ClusterCommand, Command, SystemCommand};
use nexus_domain::{
    Actor, Answered, NodeId, Rejection, RequestId, TaskId, limits, requests, testing,
};

use crate::logs::owners::{ALPHA, ANNA, Owners, plan, step};

#[test]
fn record_has_the_command_and_the_reply_of_a_request() {
    let mut owners = Owners::start();
    let cancel = step(TaskId(99), Move::Cancel);
    let actor = Actor::Caller(ANNA.1.into());
    let node = ANNA.0;
    for (command, is_refused) in [(plan(None), false), (cancel.clone(), true)] {
        let answer = owners.send(ANNA, command.clone());
        assert_eq!(answer.is_err(), is_refused);
        let state = &owners.store;
        let id = &owners.entries.last().unwrap().proposal.request;
        assert_eq!(requests::reply(state, &actor, node, id).unwrap(), answer.ok());
        let candidates = [plan(Some(ANNA)), cancel.clone(), plan(None)].into_iter();
        let found = requests::answered_command(state, &actor, node, id, candidates).unwrap();
        assert_eq!(found, Some(command));
    }
}

/// A node relies on this when it restarts with all its ids in use.
#[test]
fn start_under_a_client_id_frees_the_ids_of_a_full_node() {
    let mut owners = Owners::start();
    let mut entry = owners.entries.last().unwrap().clone();
    let mut send = |request: RequestId, command: Command| {
        entry.index += 1;
        entry.stamp.node = ALPHA.0;
        entry.proposal.actor = Actor::Node;
        entry.proposal.answered = Answered { boot: 2, below: 1 };
        entry.proposal.request = request;
        entry.proposal.command = command;
        testing::apply_batch(&mut owners.store, std::slice::from_ref(&entry)).unwrap().remove(0)
    };
    let own = |boot, counter| RequestId::Node { node: ALPHA.0, boot, counter };
    for counter in 0..u64::from(limits::NODE_IDS_MAX) {
        let remove = Command::Cluster(ClusterCommand::Remove { node: NodeId(99_999) });
        send(own(1, 1_000 + counter), remove).unwrap_err();
    }
    let software = "0.16.0".into();
    let start =
        Command::System(SystemCommand::Started { boot: 2, nonce: 8, supports: 16, software });
    for counter in 1..=3 {
        let refusal = send(own(2, counter), start.clone()).unwrap_err();
        assert_eq!(refusal, Rejection::TooManyRequests { limit: limits::NODE_IDS_MAX });
    }
    send(RequestId::Client("started-2-8".into()), start.clone()).unwrap();
    send(own(2, 4), start).unwrap();
}
