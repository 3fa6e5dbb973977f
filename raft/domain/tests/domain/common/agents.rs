//! Generators of commands about coding agents.

use nexus_domain::NodeId;
use nexus_domain::command::agents::{
    AgentCommand, End, Grantee, Level, Outcome, Right, Terms, Verdict,
};
use proptest::collection::vec;
use proptest::prelude::*;

use super::{number, text};

pub(super) fn agents() -> BoxedStrategy<AgentCommand> {
    let person = "person:[0-3]".boxed();
    let who = || {
        prop_oneof![
            Just(Grantee::Everybody),
            number().prop_map(NodeId).prop_map(Grantee::Member),
            person.clone().prop_map(Grantee::Person),
            text().prop_map(Grantee::Person),
            (person.clone(), number())
                .prop_map(|(id, member)| Grantee::PersonAt(id, NodeId(member))),
        ]
    };
    let level = prop_oneof![Just(Level::Read), Just(Level::Steer)];
    let verdict = prop_oneof![Just(Verdict::Allow), Just(Verdict::Deny), Just(Verdict::Answered)];
    let end = prop_oneof![Just(End::Keyboard), Just(End::Gone)];
    let outcome = prop_oneof![Just(Outcome::Done), Just(Outcome::Failed), Just(Outcome::Stopped)];
    let rights = [Right::Read, Right::Send, Right::Stop, Right::Full, Right::Approve, Right::Steer];
    let rights = vec(proptest::sample::select(rights.to_vec()), 0..4);
    let terms = (rights, vec(text(), 0..2), vec(text(), 0..2))
        .prop_map(|(rights, agents, folders)| Terms { rights, agents, folders })
        .boxed();
    let temporary = (who(), terms.clone(), number(), number(), proptest::option::of(terms.clone()));
    prop_oneof![
        temporary.prop_map(|(who, terms, millis, deadline, afterwards)| {
            AgentCommand::AllowFor { who, terms, millis, deadline, afterwards }
        }),
        (who(), terms).prop_map(|(who, terms)| AgentCommand::Permit { who, terms }),
        (who(), level).prop_map(|(who, level)| AgentCommand::Allow { who, level }),
        who().prop_map(|who| AgentCommand::Deny { who }),
        (text(), text(), text(), text()).prop_map(|(id, agent, session, tool)| {
            AgentCommand::Ask { id, agent, session, tool }
        }),
        (number(), text(), verdict).prop_map(|(node, id, verdict)| {
            AgentCommand::Answer { node: NodeId(node), id, verdict }
        }),
        (text(), end).prop_map(|(id, end)| AgentCommand::Close { id, end }),
        (text(), text(), text(), text()).prop_map(|(run, agent, session, by)| {
            AgentCommand::RunStarted { run, agent, session, by }
        }),
        (text(), text(), outcome)
            .prop_map(|(run, agent, outcome)| { AgentCommand::RunEnded { run, agent, outcome } }),
        (text(), text(), number(), number()).prop_map(|(agent, session, from, to)| {
            AgentCommand::MoveSession {
                agent,
                session,
                from: NodeId(from),
                to: NodeId(to),
                is_undo: None,
            }
        }),
    ]
    .boxed()
}
