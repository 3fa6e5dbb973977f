//! The `--on` option, and the lookup of sessions and runs by name.

use nexus_contract::agents::Session;
use nexus_contract::coding::{AgentMachine, AgentsView, PATH_CODING, PATH_SESSIONS, SessionList};
use nexus_contract::{ApiError, CallerId as _, ErrorCode};

use crate::address::Lookup;
use crate::person::{CallerArgs, PersonArgs};
use crate::{Failure, LocalArgs, percent_encoded};

/// The length of a complete run id.
const RUN_ID_BYTES: usize = 12;

/// The options that select the target machine, the acting person and the local node.
#[derive(Debug, Clone, clap::Args)]
pub(super) struct MachineArgs {
    /// The machine to use instead of this one
    #[arg(long, value_name = "MACHINE")]
    pub(super) on: Option<String>,
    #[command(flatten)]
    pub(super) person: PersonArgs,
    #[command(flatten)]
    pub(super) local: LocalArgs,
}

impl MachineArgs {
    /// Returns the id of the acting person.
    pub(super) fn by(&self) -> String {
        self.person.id(&self.local)
    }

    /// Returns the options for this machine, with the person and the node of `caller`.
    pub(super) fn here(caller: &CallerArgs) -> Self {
        Self { on: None, person: caller.person.clone(), local: caller.local.clone() }
    }

    /// Returns the agents of the local node, without asking other machines.
    pub(super) async fn local_agents(&self) -> Result<AgentMachine, Failure> {
        let view: AgentsView = self.local.node()?.get(&self.path(PATH_CODING, &[])).await?;
        Ok(AgentMachine::of(String::new(), view))
    }

    /// Returns a path with the caller and the non-empty parameters in its query.
    pub(super) fn path(&self, path: &str, query: &[(&str, &str)]) -> String {
        let mut path = format!("{path}?by={}", percent_encoded(&self.by()));
        for (name, value) in query.iter().filter(|(_, value)| !value.is_empty()) {
            path.push_str(&format!("&{name}={}", percent_encoded(value)));
        }
        path
    }

    /// Asks for the sessions of one machine, or of all.
    pub(super) async fn sessions(&self, query: &[(&str, &str)]) -> Result<SessionList, Failure> {
        let machine = self.on.as_deref().unwrap_or("all");
        let mut query = query.to_vec();
        query.push(("device", machine));
        Ok(self.local.node()?.get(&self.path(PATH_SESSIONS, &query)).await?)
    }

    /// Returns the agents of all machines, or of the one given with `--on`.
    pub(super) async fn machines(&self) -> Result<Vec<AgentMachine>, Failure> {
        let Some(name) = &self.on else {
            return Ok(self.sessions(&[("limit", "1")]).await?.machines);
        };
        let path = self.path(PATH_CODING, &[("device", name)]);
        let view: AgentsView = self.local.node()?.get(&path).await?;
        Ok(vec![AgentMachine::of(name.clone(), view)])
    }

    /// Finds a run by its id or the beginning of it; returns its id and the machine.
    pub(super) async fn find_run(&self, name: &str) -> Result<(String, String), Failure> {
        let machines = self.machines().await?;
        let mut found = machines.iter().flat_map(|machine| {
            let runs = machine.runs.iter().filter(|run| run.id.starts_with(name));
            runs.map(|run| (run.id.clone(), machine.name.clone()))
        });
        match (found.next(), found.next()) {
            (Some(run), None) if !name.is_empty() => Ok(run),
            (Some(_), _) => {
                Err(Failure::Usage(format!("{name:?} matches several runs: use more of the id")))
            }
            // The permission to stop runs does not include listing them.
            (None, _) if self.on.is_some() && name.len() == RUN_ID_BYTES => {
                Ok((name.to_owned(), self.on.clone().unwrap_or_default()))
            }
            (None, _) => {
                let text = format!("run {name:?} not found: run `nexus runs` to list them");
                Err(ApiError::new(ErrorCode::NotFound, text).into())
            }
        }
    }

    /// Returns the sessions with this id prefix. For an offline machine, uses the last known list.
    async fn named(&self, id: &str, machine: Option<&str>) -> Result<Vec<Session>, Failure> {
        let node = self.local.node()?;
        let path = |device| self.path(PATH_SESSIONS, &[("id", id), ("device", device)]);
        let error = match node.get::<SessionList>(&path(machine.unwrap_or("all"))).await {
            Ok(list) => return Ok(list.sessions),
            Err(error) => error,
        };
        let Some(machine) = machine else { return Err(error.into()) };
        let mut known = node.get::<SessionList>(&path("all")).await?.sessions;
        known
            .retain(|it| it.device.as_ref().is_some_and(|name| name.eq_ignore_ascii_case(machine)));
        if known.is_empty() { Err(error.into()) } else { Ok(known) }
    }

    /// Finds a session on any machine by its agent's address, its id, or a prefix of the id.
    pub(super) async fn find(&self, name: &str) -> Result<Session, Failure> {
        let name = name.trim();
        let lookup = Lookup::fetch(&self.local.node()?, name).await;
        // A number is a task before it is the start of a session's id.
        let is_task = lookup.as_ref().is_ok_and(|lookup| !lookup.holders.is_empty());
        if !is_task
            && name.parse::<u32>().is_ok()
            && let Ok([only]) = self.named(name, self.on.as_deref()).await.as_deref()
        {
            return Ok(only.clone());
        }
        let lookup = lookup?;
        let peer = if name.caller_kind().is_conversation() { None } else { lookup.holders.first() };
        let (id, machine) = match (peer, name.split_once('@')) {
            (Some(peer), _) => (peer.as_str(), self.on.as_deref()),
            (None, Some((id, machine))) => (id, Some(machine)),
            (None, None) => (name, self.on.as_deref()),
        };
        if id.is_empty() || id.ends_with(':') {
            return Err(Failure::Usage(
                "the session id is empty: run `nexus sessions` to list them".to_owned(),
            ));
        }
        let (agent, own) = id.caller_kind().conversation().unwrap_or(("", id));
        let mut found = self.named(if peer.is_some() { id } else { own }, machine).await?;
        found.retain(|session| agent.is_empty() || agent.parse() == Ok(session.agent));
        let mut found = found.into_iter();
        match (found.next(), found.next()) {
            (Some(session), None) => Ok(session),
            (None, _) => {
                let fix = if peer.is_none() { lookup.suggestion(name) } else { None };
                let fix = fix.as_deref().unwrap_or("run `nexus sessions` to list them");
                let text = format!("session {name:?} not found: {fix}");
                Err(ApiError::new(ErrorCode::NotFound, text).into())
            }
            (Some(one), Some(other)) => {
                let remedy = match one.id == other.id {
                    true => "choose a machine with --on",
                    false => "use more of the id",
                };
                let one = qualified_name(&one);
                let other = qualified_name(&other);
                Err(Failure::Usage(format!("{name:?} matches both {one} and {other}: {remedy}")))
            }
        }
    }
}

/// Formats a session as `AGENT:ID@MACHINE`.
fn qualified_name(session: &Session) -> String {
    let machine = session.device.as_deref().map(|name| format!("@{name}")).unwrap_or_default();
    format!("{}:{}{machine}", session.agent.id(), session.id)
}
