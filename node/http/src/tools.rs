//! Routes that list and call tools.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use axum::Json;
use axum::body::Bytes;
use axum::extract::rejection::BytesRejection;
use axum::extract::{ConnectInfo, State};
use axum::http::HeaderMap;
use axum::response::Response;
use nexus_adapter::waiting;
use nexus_contract::directory::{AgentList, ListedAgent};
use nexus_contract::http::{ToolAnswer, ToolCall, ToolList};
use nexus_contract::{ApiError, catalog};
use nexus_node_coding::SessionFilter;
use nexus_node_core::agent_tokens::Bearer;
use nexus_node_core::caller;
use nexus_node_tools::directory::{Directory, SESSIONS_DEFAULT, unprompted};
use nexus_node_tools::messaging::{addresses, conversations};
use nexus_rt::boxed;
use serde_json::{Map, Value};
use tokio::time::Instant;

use crate::query::{self, ByPerson, Query};
use crate::respond::{ErrorResponse, parse_body, tool_response};
use crate::third_party::coding::caller_or_owner;
use crate::{Shared, tokenless};

/// `GET /api/tools`.
pub(super) async fn list() -> Json<ToolList> {
    Json(ToolList::own())
}

/// `POST /api/tools/call`.
pub(super) async fn call(
    State(shared): State<Arc<Shared>>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    headers: HeaderMap,
    body: Result<Bytes, BytesRejection>,
) -> Result<Response, ErrorResponse> {
    let call: ToolCall = parse_body(body)?;
    if !tokenless::has_token(&headers) {
        tokenless::check(&call)?;
        Box::pin(tokenless::check_dependents(&shared.node.context, &call)).await?;
    }
    Ok(tool_response(&ToolAnswer::new(shared.call(call, peer.ip()).await?)))
}

impl Shared {
    /// Serves a call from any transport, subject to the rate limit.
    ///
    /// # Errors
    /// `rate_limited`, or any error of the tool.
    #[boxed]
    pub async fn call(&self, call: ToolCall, from: IpAddr) -> Result<Map<String, Value>, ApiError> {
        self.call_as(call, from, None).await
    }

    /// Like [`Self::call`], with the identity and the limits of an agent token if one is given.
    pub(crate) async fn call_as(
        &self,
        mut call: ToolCall,
        from: IpAddr,
        bearer: Option<&Bearer>,
    ) -> Result<Map<String, Value>, ApiError> {
        if let Some(bearer) = bearer {
            call = bearer.scope_call(&self.node.context, call)?;
        }

        // An agent token's scope is applied first, so that the limit counts the token's own caller.
        let key = caller::rate_limit_key(&call, from, &*self.node.presence);
        self.limiter.take(&key, from)?;
        if !catalog::depends_on_caller(&call.tool) {
            caller::assign_instance_id(&mut call, from);
        }

        let tool = catalog::find(&call.tool).map_or("unknown", |spec| spec.name);
        let started = Instant::now();
        // A client without hooks gets its news attached to tool results.
        let hookless = if call.caller.is_none() { call.conversation.clone() } else { None };
        // A waiting read is not timed: its duration says nothing about the node's speed.
        let outcome = if waiting::duration(&call).is_zero() {
            let outcome = self.node.tools.call_as(call, bearer).await;
            let seconds = metrics::histogram!("nexus_tool_call_seconds", "tool" => tool);
            seconds.record(started.elapsed());
            outcome
        } else {
            Box::pin(self.call_and_wait(call, bearer)).await
        };
        count_call(tool, &outcome);

        let Some(conversation) = hookless else { return outcome };
        outcome.map(|result| self.node.delivery.add_news(&conversation, result))
    }

    /// Serves a waiting read. No message reaches a node without a quorum, so the client of an agent
    /// token is then told to wait on another node.
    async fn call_and_wait(
        &self,
        call: ToolCall,
        bearer: Option<&Bearer>,
    ) -> Result<Map<String, Value>, ApiError> {
        let Some(bearer) = bearer else { return self.node.tools.call(call).await };
        tokio::select! {
            outcome = self.node.tools.call_as(call.clone(), Some(bearer)) => outcome,
            error = bearer.cut_off(&self.node.context) => {
                self.node.tools.note_undelivered(&call);
                Err(error)
            }
        }
    }
}

/// The query of `GET /api/peers`.
#[derive(Debug, Default)]
pub(super) struct PeersQuery {
    include_offline: bool,
    address: Option<String>,
}

impl query::QueryParams for PeersQuery {
    const USAGE: &str = "give includeOffline=true, address=NAME, or nothing";

    fn set(&mut self, name: &str, value: String) -> Option<Result<(), ApiError>> {
        if name == "address" {
            self.address = Some(value);
            return Some(Ok(()));
        }
        (name == "includeOffline")
            .then(|| query::parse_bool(name, &value).map(|yes| self.include_offline = yes))
    }
}

/// `GET /api/peers`: the list for people, which needs no calling conversation. With `address`, the
/// field `holders` has the ids of those who have or had that address.
pub(super) async fn peers(
    State(shared): State<Arc<Shared>>,
    Query(query): Query<PeersQuery>,
) -> Result<Json<Map<String, Value>>, ErrorResponse> {
    let context = &shared.node.context;
    let mut list = conversations::list_for_people(context, query.include_offline).await?;
    if let Some(address) = &query.address {
        list.insert("holders".to_owned(), addresses::holders(context, address)?.into());
    }
    Ok(Json(list))
}

/// `GET /api/directory`: the agents that the web UI lists, for `nexus peers`.
pub(super) async fn directory(
    State(shared): State<Arc<Shared>>,
    Query(ByPerson { by }): Query<ByPerson>,
) -> Result<Json<AgentList>, ErrorResponse> {
    let node = &shared.node;
    let by = caller_or_owner(&shared, Some(by));
    let filter = SessionFilter { limit: SESSIONS_DEFAULT, ..SessionFilter::default() };
    let found = node.agents.lists.list_all(&by, &filter).await;
    let agents = Directory::load(&node.context)?.list(&found, &node.name())?;
    let mut agents: Vec<_> = agents.into_iter().map(ListedAgent::from).collect();
    agents.extend(unprompted(&found));
    agents.sort_by_key(|agent| agent.state);

    let incomplete = found.machines.into_iter().filter(|machine| machine.trouble.is_some());
    Ok(Json(AgentList { agents, incomplete: incomplete.map(|machine| machine.name).collect() }))
}

fn count_call<T>(tool: &'static str, outcome: &Result<T, ApiError>) {
    let label = match outcome {
        Ok(_) => "ok",
        Err(error) => error.code.as_str(),
    };
    metrics::counter!("nexus_tool_calls_total", "tool" => tool, "outcome" => label).increment(1);
    if let Err(error) = outcome {
        tracing::debug!(tool, code = error.code.as_str(), "call refused");
    }
}
