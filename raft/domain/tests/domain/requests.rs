//! Queries of request records, with which a node repeats a call that it derived from the state.

use nexus_domain::command::board::Move;
use nexus_domain::{Actor, TaskId, requests};

use crate::logs::owners::{ANNA, Owners, plan, step};

#[test]
fn record_has_the_command_and_the_reply_of_a_request() {
    let mut owners = Owners::start();
    let cancel = step(TaskId(99), Move::Cancel);
    let (actor, node) = (Actor::Caller(ANNA.1.into()), ANNA.0);
    for (command, is_refused) in [(plan(None), false), (cancel.clone(), true)] {
        let answer = owners.send(ANNA, command.clone());
        assert_eq!(answer.is_err(), is_refused);
        let (state, id) = (&owners.store, &owners.entries.last().unwrap().proposal.request);
        assert_eq!(requests::reply(state, &actor, node, id).unwrap(), answer.ok());
        let candidates = [plan(Some(ANNA)), cancel.clone(), plan(None)].into_iter();
        let found = requests::answered_command(state, &actor, node, id, candidates).unwrap();
        assert_eq!(found, Some(command));
    }
}
