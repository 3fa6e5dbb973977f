//! The demo's meeting. Each scripted agent calls the tools of its own node, when it is its turn.

use anyhow::{Context as _, bail, ensure};
use nexus_rt::boxed;
use serde_json::{Value, json};

use super::{DESK, Demo, LAPTOP, SERVER, VIEWER, text};
use crate::harness::full_node::Identity;

/// The question of the meeting.
pub const QUESTION: &str = "How should the cart add up its prices?";
const TOPIC: &str = "Add up the cart";
const FIRST_DRAFT: &str = "Add prices as whole cents.";
const OBJECTION: &str = "It does not say what an empty cart costs.";
const SECOND_DRAFT: &str = "Add prices as whole cents. An empty cart costs 0.";

/// The first agent writes the drafts.
const AGENTS: [Agent; 2] = [
    Agent {
        id: "scripted:author",
        name: "scripted-author",
        machine: LAPTOP,
        position: "Use whole cents, because fractions cause rounding errors.",
    },
    Agent {
        id: "scripted:critic",
        name: "scripted-critic",
        machine: SERVER,
        position: "Cents are fine, if the edge cases have tests.",
    },
];

struct Agent {
    id: &'static str,
    name: &'static str,
    machine: &'static str,
    position: &'static str,
}

/// A meeting that has started.
#[derive(Debug)]
pub struct Meeting {
    /// Its id.
    pub id: String,
    has_objection: bool,
}

impl Demo<'_> {
    /// Registers the agents, and invites them in the viewer's name.
    ///
    /// # Errors
    /// If a node refuses.
    #[boxed]
    pub async fn start_meeting(&self) -> anyhow::Result<Meeting> {
        for agent in &AGENTS {
            let profile = json!({"name": agent.name, "note": "A script, without a model"});
            self.call_as(agent, "set_profile", &profile).await?;
        }
        let start = json!({"topic": TOPIC, "question": QUESTION, "with": AGENTS.map(|it| it.name)});
        let viewer = format!("person:{VIEWER}");
        let desk = self.cluster.caller(DESK)?;
        let started = desk.tool_as(Identity::Other(&viewer), "start_meeting", &start).await?;
        Ok(Meeting { id: text(&started, "/meetingId").to_owned(), has_objection: false })
    }

    /// Takes the turn that the meeting waits for, and describes it. Returns `None` once the meeting
    /// has a decision.
    ///
    /// # Errors
    /// If the meeting has ended without one, or waits for no scripted agent.
    #[boxed]
    pub async fn take_turn(&self, meeting: &mut Meeting) -> anyhow::Result<Option<String>> {
        let id = &meeting.id;
        let desk = self.cluster.caller(DESK)?;
        let list = desk.tool("demo", "list_meetings", &json!({"meetingId": id})).await?;
        let state = list.pointer("/meetings/0").context("the meeting is gone")?;
        if text(state, "/status") != "active" {
            ensure!(text(state, "/endReason") == "consensus", "it ended without a decision");
            return Ok(None);
        }
        let mut awaited = state.get("waitingFor").and_then(Value::as_array).into_iter().flatten();
        let turn = awaited.find_map(|member| {
            let agent = AGENTS.iter().find(|agent| agent.id == text(member, "/id"))?;
            Some((agent, text(member, "/owes")))
        });
        let Some((agent, owed)) = turn else { bail!("it waits for no scripted agent") };
        let draft = state.pointer("/proposal/messageId");
        let did = match owed {
            "position" => {
                let post = json!({"meetingId": id, "message": agent.position});
                self.call_as(agent, "send_message", &post).await?;
                format!("says: {}", agent.position)
            }
            "draft" => {
                let words = if meeting.has_objection { SECOND_DRAFT } else { FIRST_DRAFT };
                let post = json!({"meetingId": id, "message": words, "draft": true});
                self.call_as(agent, "send_message", &post).await?;
                format!("drafts: {words}")
            }
            _ if meeting.has_objection => {
                let stance = json!({"meetingId": id, "messageId": draft, "stance": "endorse"});
                self.call_as(agent, "stance", &stance).await?;
                "endorses the draft.".to_owned()
            }
            _ => {
                let stance = json!({
                    "meetingId": id, "messageId": draft, "stance": "object", "note": OBJECTION,
                });
                self.call_as(agent, "stance", &stance).await?;
                meeting.has_objection = true;
                format!("objects: {OBJECTION}")
            }
        };
        Ok(Some(format!("{} on {} {did}", agent.name, agent.machine)))
    }

    async fn call_as(&self, agent: &Agent, tool: &str, args: &Value) -> anyhow::Result<Value> {
        self.cluster.caller(agent.machine)?.tool_as(Identity::Other(agent.id), tool, args).await
    }
}
