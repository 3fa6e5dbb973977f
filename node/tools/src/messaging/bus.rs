//! 0xAgent's registry, implemented on conversations, rooms and direct messages.
//!
//! `ops/docs/help/migrating.md` has the setup, and the differences from the original.
//!
//! This module has the agent directory and the channels. `sending` handles outgoing envelopes,
//! `polling` delivers incoming ones, `envelopes` builds them, `names` maps names to ids, and
//! `errors` builds errors. Requests that change nothing are not written, so a heartbeat costs no
//! log entry.

mod envelopes;
mod errors;
mod names;
mod polling;
mod sending;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use errors::{not_found, unavailable, write_failed};
use names::{DEFAULT_CHANNEL, GATEWAY};
use nexus_contract::ApiError;
use nexus_domain::bus::{self, Agent};
use nexus_domain::command::presence::NodeState;
use nexus_domain::command::{BusCommand, Client, Status};
use nexus_domain::conversations::{caller_row, node_state};
use nexus_domain::meetings::{self, Phase};
use nexus_domain::rooms::gates::Gate;
use nexus_domain::{Command, Fault, MeetingCommand, Reply, rooms, tally};
use nexus_node_core::caller::{Caller, CallerState};
use nexus_node_core::{Call, Context};
use nexus_raft::View;
use nexus_rt::boxed;
use polling::AgentState;
use serde_json::{Value, json};

/// The registry.
#[derive(Debug)]
pub struct Registry {
    context: Context,
    /// The node-local state of each registered agent.
    agent_states: Mutex<BTreeMap<String, Arc<AgentState>>>,
}

/// The result of a request.
pub type Answer = Result<Value, ApiError>;

/// A message that a room's rate limit or loop protection did not let through.
#[derive(Debug)]
pub struct Held {
    /// The rule that held it.
    pub gate: Gate,
    /// The response to the sender.
    pub body: Value,
}

/// The result of sending an envelope.
#[derive(Debug)]
pub enum Dispatch {
    /// The envelope was accepted, with this response.
    Queued(Value),
    /// The envelope was held.
    Held(Held),
}

impl Registry {
    /// Creates the registry.
    pub fn new(context: Context) -> Self {
        Self { context, agent_states: Mutex::default() }
    }

    /// `POST /register`.
    ///
    /// # Errors
    /// If the id, URL or card is invalid, or no majority answers.
    #[boxed]
    pub async fn register(&self, given: &Value) -> Answer {
        let id = names::conversation(text(given, "agentId"))?;
        let card = given.get("card").filter(|card| !card.is_null()).map(Value::to_string);
        let (known, is_listening_here) = self.look_up(&id).await?;
        let url = text(given, "url");
        let card = card.or_else(|| known.as_ref()?.card.clone());
        if !is_listening_here || known.is_none_or(|known| known.url != url || known.card != card) {
            self.write_registration(&id, url.to_owned(), card).await?;
        }
        self.add_to_channel(&id, DEFAULT_CHANNEL).await?;
        Ok(json!({"ok": true}))
    }

    /// `POST /unregister`.
    ///
    /// # Errors
    /// If the id is invalid, or no majority answers.
    #[boxed]
    pub async fn unregister(&self, given: &Value) -> Answer {
        let id = names::conversation(text(given, "agentId"))?;
        if self.look_up(&id).await?.0.is_some() {
            let _cursors = self.lock_cursors(&id).await?;
            self.write(&id, Command::Bus(BusCommand::Unregister { is_evicted: false })).await?;
        }
        Ok(json!({"ok": true}))
    }

    /// `GET /agents`.
    ///
    /// # Errors
    /// If no majority answers.
    #[boxed]
    pub async fn agents(&self) -> Answer {
        self.read(|view| {
            let mut agents = Vec::new();
            for (id, agent) in bus::agents(view)? {
                let Some(row) = caller_row(view, &id)? else { continue };
                if row.status == Status::Offline || node_state(view, row.home)? == NodeState::Down {
                    continue;
                }
                let seen = self.last_seen_at(&id).max(row.last_active_at);
                let mut shown =
                    json!({"agentId": names::agent(&id), "url": agent.url, "lastSeen": seen});
                if let Some(card) = agent.card.and_then(|card| serde_json::from_str(&card).ok()) {
                    shown = with_field(shown, "card", card);
                }
                agents.push(shown);
            }
            Ok(json!({"agents": agents}))
        })
        .await
    }

    /// `GET /resolve`.
    ///
    /// # Errors
    /// If the agent is not registered, or no majority answers.
    #[boxed]
    pub async fn resolve(&self, given: &Value) -> Answer {
        let id = names::conversation(text(given, "agentId")).unwrap_or_default();
        let agent = self.read(|view| bus::agent(view, &id)).await?;
        agent.map(|it| json!({"url": it.url})).ok_or_else(|| not_found("Agent not found"))
    }

    /// `POST /channels/create`.
    ///
    /// # Errors
    /// If a name is invalid, or no majority answers.
    #[boxed]
    pub async fn create(&self, given: &Value) -> Answer {
        let channel = text(given, "channel");
        let agent = text(given, "agentId");
        names::check_channel(channel)?;
        let is_new = self.read(|view| members(view, channel)).await?.is_none();
        if !agent.is_empty() {
            self.add_to_channel(&names::conversation(agent)?, channel).await?;
        } else if is_new {
            self.write(GATEWAY, open_command(channel)).await?;
        }
        Ok(json!({"ok": true, "created": is_new}))
    }

    /// `POST /channels/join`.
    ///
    /// # Errors
    /// If the id is invalid, the channel does not exist, or no majority answers.
    #[boxed]
    pub async fn join(&self, given: &Value) -> Answer {
        let channel = text(given, "channel");
        self.members_of(channel).await?;
        self.add_to_channel(&names::conversation(text(given, "agentId"))?, channel).await?;
        Ok(json!({"ok": true}))
    }

    /// `POST /channels/leave`.
    ///
    /// # Errors
    /// If the id is invalid, or no majority answers.
    #[boxed]
    pub async fn leave(&self, given: &Value) -> Answer {
        let id = names::conversation(text(given, "agentId"))?;
        let meeting = names::room(text(given, "channel"));
        if self.read(|view| bus::rooms_of(view, &id)).await?.contains(&meeting) {
            self.write(&id, Command::Meeting(MeetingCommand::Leave { meeting })).await?;
        }
        Ok(json!({"ok": true}))
    }

    /// `POST /channels/delete`.
    ///
    /// # Errors
    /// If the channel is the default one, or no majority answers.
    #[boxed]
    pub async fn delete(&self, given: &Value) -> Answer {
        let channel = channel_in(given);
        if channel == DEFAULT_CHANNEL {
            return Err(ApiError::invalid("Cannot delete default channel"));
        }
        let exists = self.read(|view| members(view, channel)).await?.is_some();
        if exists {
            self.write(GATEWAY, Command::Bus(BusCommand::Close(names::room(channel)))).await?;
        }
        Ok(json!({"ok": true, "deleted": exists}))
    }

    /// `GET /channels`.
    ///
    /// # Errors
    /// If no majority answers.
    #[boxed]
    pub async fn channels(&self) -> Answer {
        self.read(|view| {
            let open = rooms::list(view)?;
            let others = open.iter().map(names::channel).filter(|name| *name != DEFAULT_CHANNEL);
            let mut channels = Vec::new();
            for name in [DEFAULT_CHANNEL].into_iter().chain(others) {
                let count = members(view, name)?.unwrap_or_default().len();
                channels.push(json!({"name": name, "members": count}));
            }
            Ok(json!({"channels": channels}))
        })
        .await
    }

    /// `GET /channels/members`.
    ///
    /// # Errors
    /// If the channel does not exist, or no majority answers.
    #[boxed]
    pub async fn members(&self, given: &Value) -> Answer {
        let channel = channel_in(given);
        let ids = self.members_of(channel).await?;
        let members: Vec<_> = ids.iter().map(|id| self.name_of(id)).collect();
        Ok(json!({"channel": channel, "members": members}))
    }

    /// `GET /metrics`.
    ///
    /// # Errors
    /// If no majority answers.
    #[boxed]
    pub async fn metrics(&self) -> Answer {
        let all = self.read(|view| tally::all(view)).await?;
        let count = |name: &str| all.get(name).copied().unwrap_or_default();
        let of_gate = |gate: Gate| Some((names::reason(gate), all.get(gate.counter())?));
        let held: BTreeMap<_, _> = Gate::ALL.into_iter().filter_map(of_gate).collect();
        Ok(json!({
            "broadcasts": count("bus_broadcasts"),
            "relays": count("bus_relays"),
            "evicted": count("bus_evicted"),
            "llmCalls": 0,
            "held": held,
        }))
    }

    /// Returns the name of a conversation on the bus.
    fn name_of(&self, id: &str) -> String {
        // Clients of the bus keep names, so these must not change when a namesake appears.
        let name =
            || self.context.cluster.read_local(|view| nexus_domain::people::name_of(view, id));
        names::agent(id).or_else(|| name().ok()).unwrap_or_else(|| id.to_owned())
    }

    async fn members_of(&self, channel: &str) -> Result<Vec<String>, ApiError> {
        let found = self.read(|view| members(view, channel)).await?;
        found.ok_or_else(|| not_found("Channel not found"))
    }

    /// Records activity. Returns the agent, and whether the state has it listening on this node.
    async fn look_up(&self, id: &str) -> Result<(Option<Agent>, bool), ApiError> {
        self.record_activity(id);
        let (agent, row) =
            self.read(|view| Ok((bus::agent(view, id)?, caller_row(view, id)?))).await?;
        let node = self.context.cluster.node();
        Ok((agent, row.is_some_and(|row| row.home == node && row.status == Status::Listening)))
    }

    /// Moves an agent's home to this node if needed. Returns whether the agent is registered.
    async fn ensure_home(&self, id: &str) -> Result<bool, ApiError> {
        let (Some(agent), is_listening_here) = self.look_up(id).await? else { return Ok(false) };
        if !is_listening_here {
            self.write_registration(id, agent.url, agent.card).await?;
        }
        Ok(true)
    }

    async fn write_registration(
        &self,
        id: &str,
        url: String,
        card: Option<String>,
    ) -> Result<(), ApiError> {
        let name = nexus_domain::names::clean(&self.name_of(id));
        self.write(id, Command::Bus(BusCommand::Register { name, url, card })).await.map(drop)
    }

    /// Adds an agent to a channel. An unknown agent is registered first, so that it can be evicted.
    async fn add_to_channel(&self, id: &str, channel: &str) -> Result<(), ApiError> {
        if !self.ensure_home(id).await? {
            self.write_registration(id, String::new(), None).await?;
        }
        let members = self.read(|view| members(view, channel)).await?.unwrap_or_default();
        if !members.iter().any(|member| member == id) {
            self.write(id, open_command(channel)).await?;
        }
        Ok(())
    }

    /// Reads the state. A stale read is an error, since the registry's format cannot mark it.
    async fn read<T: Send>(
        &self,
        query: impl FnOnce(&View<'_>) -> Result<T, Fault> + Send,
    ) -> Result<T, ApiError> {
        let fresh = self.context.read(query).await?;
        if fresh.stale.is_some() {
            return Err(unavailable("No majority of the cluster answers: try again"));
        }
        Ok(fresh.value)
    }

    async fn write(&self, id: &str, command: Command) -> Result<Reply, ApiError> {
        let client = if id == GATEWAY { Client::Instance } else { Client::Other };
        let caller = Caller { id: id.to_owned(), client, incarnation: None, cwd: String::new() };
        let call = Call::new("bus", CallerState::Known(caller));
        let outcome = self.context.try_propose(&call, None, &command).await?;
        Ok(outcome.map_err(write_failed)?.reply)
    }
}

/// Returns a string field, or an empty string for any other value.
pub fn text<'a>(object: &'a Value, field: &str) -> &'a str {
    object.get(field).and_then(Value::as_str).unwrap_or_default()
}

/// Sets a field of an object.
fn with_field(mut object: Value, field: &str, value: Value) -> Value {
    if let Some(fields) = object.as_object_mut() {
        fields.insert(field.to_owned(), value);
    }
    object
}

fn channel_in(given: &Value) -> &str {
    Some(text(given, "channel")).filter(|name| !name.is_empty()).unwrap_or(DEFAULT_CHANNEL)
}

fn open_command(channel: &str) -> Command {
    Command::Bus(BusCommand::Open { room: names::room(channel), channel: channel.to_owned() })
}

/// Returns the members of a channel, or `None` if it does not exist.
fn members(view: &View<'_>, channel: &str) -> Result<Option<Vec<String>>, Fault> {
    let room = names::room(channel);
    if meetings::meeting(view, &room)?.is_some_and(|it| it.phase == Phase::Active) {
        return rooms::members(view, &room).map(Some);
    }
    Ok((channel == DEFAULT_CHANNEL).then(Vec::new))
}
