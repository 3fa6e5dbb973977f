//! Commands about coding agents and their approvals in a generated log.

use alloc::string::String;
use alloc::{format, vec};

use nexus_ids::NodeId;

use super::Sequence;
use crate::protocol::command::agents::{
    AgentCommand, End, Grantee, Level, Outcome, Right, Terms, Verdict,
};
use crate::work::agents;

impl Sequence {
    /// Generates a node's report about the agents on its machine.
    pub(super) fn agent(&mut self, position: usize) -> AgentCommand {
        let node = self.nodes.get(position).map_or(NodeId(0), |node| node.id);
        let id = self.some_approval(node);
        let run = format!("run{}", self.random.below(9));
        let agent = "claude".into();
        let session = format!("session{}", self.random.below(2));
        match self.random.below(10) {
            0..=5 => AgentCommand::Ask { id, agent, session, tool: "Bash".into() },
            6 => AgentCommand::Close { id, end: End::Keyboard },
            7 => AgentCommand::Close { id, end: End::Gone },
            8 => AgentCommand::RunStarted { run, agent, session, by: "person:1".into() },
            _ => AgentCommand::RunEnded { run, agent, outcome: Outcome::Done },
        }
    }

    /// Generates a person's command about agents.
    pub(super) fn decision(&mut self) -> AgentCommand {
        let position = self.some_member();
        let node = self.nodes.get(position).map_or(NodeId(0), |node| node.id);
        let who = match self.random.below(4) {
            0 => Grantee::Everybody,
            1 => Grantee::Member(node),
            2 if self.random.chance(70) => Grantee::Member(node),
            2 => Grantee::PersonAt("person:1".into(), node),
            _ => Grantee::Person(format!("person:{}", self.random.below(3))),
        };
        match self.random.below(10) {
            0 => {
                let right = *self.random.one(&[Right::Send, Right::Steer]).unwrap_or(&Right::Send);
                let folders = self.random.chance(50).then(|| "/srv".into()).into_iter().collect();
                let terms = Terms { rights: vec![Right::Read, right], agents: vec![], folders };
                AgentCommand::Permit { who, terms }
            }
            1 if self.random.chance(80) => {
                let millis = *self.random.one(&[0, 500, 500, 3_600_000]).unwrap_or(&1);
                let afterwards = self.random.chance(20).then(|| Level::Read.into());
                let terms = Level::Steer.into();
                let deadline = u64::MAX;
                AgentCommand::AllowFor { who, terms, millis, deadline, afterwards }
            }
            1 | 2 => {
                let level = *self
                    .random
                    .one(&[Level::Read, Level::Steer, Level::Steer])
                    .unwrap_or(&Level::Read);
                AgentCommand::Allow { who, level }
            }
            3 => AgentCommand::Deny { who },
            4 | 5 => {
                let agent = "claude";
                let session = format!("session{}", self.random.below(2));
                let known = agents::session_owner(&self.state, agent, &session).ok().flatten();
                // A session of a machine that has left needs only the target's permission.
                let first = if self.random.chance(50) { node } else { NodeId(0) };
                let from = known.map_or(first, |owner| owner.node);
                let other = self.some_member();
                let to = self.nodes.get(other).map_or(NodeId(0), |node| node.id);
                AgentCommand::MoveSession { agent: agent.into(), session, from, to, is_undo: None }
            }
            _ => {
                let verdicts = [Verdict::Allow, Verdict::Deny, Verdict::Answered];
                let verdict = *self.random.one(&verdicts).unwrap_or(&Verdict::Deny);
                AgentCommand::Answer { node, id: self.some_approval(node), verdict }
            }
        }
    }

    /// Returns the id of an approval of a node: mostly one that is open, if there is any.
    fn some_approval(&mut self, node: NodeId) -> String {
        let open = agents::approvals(&self.state, node).unwrap_or_default();
        match self.random.one(&open) {
            Some(approval) if self.random.chance(60) => approval.id.clone(),
            _ => format!("ask{}", self.random.below(200)),
        }
    }
}
