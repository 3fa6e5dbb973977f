//! Routes for coding agents, compatible with nanoMuse's paths and records. The CLI uses them too.

mod events;

use std::sync::Arc;

use axum::Json;
use axum::body::Bytes;
use axum::extract::rejection::{BytesRejection, PathRejection};
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::any;
use nexus_contract::acp_agents::{AcpAgent, PATH_ACP_AGENTS};
use nexus_contract::agents::{AgentKind, Changes, Run, Transcript};
use nexus_contract::approvals::{
    AnswerRequest, ApprovalList, AwayRequest, PATH_APPROVALS, PATH_AWAY,
};
use nexus_contract::audit::{Audit, PATH_AUDIT};
use nexus_contract::coding::{
    AgentsView, InterruptRequest, LoginReport, PATH_CODING, PATH_CODING_EVENTS, PATH_INTERRUPT,
    PATH_LOGINS, PATH_RUNS, PATH_SEARCH, PATH_SEND, PATH_SESSIONS, PATH_SOCKET, PATH_STOP_RUN,
    RunUpdate, SearchResult, SendRequest, SessionList, StopRequest, Stopped,
};
use nexus_contract::colleagues::{PATH_PERMISSIONS, PermissionList};
use nexus_contract::endpoints::{EndpointView, PATH_ENDPOINTS};
use nexus_contract::error::coding::{self, CodingCode};
use nexus_contract::http::{Body, Done};
use nexus_contract::moving::{CopyList, CopyRequest, MoveRequest, Moved, PATH_COPIES, PATH_MOVE};
use nexus_contract::rights::{
    GrantList, GrantRequest, PATH_ACCESS, PATH_GRANTS, PATH_RIGHTS, RightsRequest,
};
use nexus_contract::timeline::{Anchor, Timeline};
use nexus_contract::usage::{DAYS, Grouping, PATH_SPENT, PATH_USAGE, Spent, UsageReport};
use nexus_contract::{ApiError, Reason, json};
use nexus_node_coding::{AgentRequest, LISTED_RUNS_MAX, SessionFilter, TransferStep};
use nexus_node_format::time;
use serde_json::Value;

use crate::Shared;
use crate::query::{Query, QueryParams, bad_query, parse_bool};
use crate::respond::{ErrorResponse, parse_body};
use crate::route_table::{INTERNAL, Routes};

/// The `device` value that selects all machines.
const ALL: &str = "all";
/// The default number of sessions in a list.
const SESSIONS_DEFAULT: usize = 30;
/// The maximum number of audit entries in a response.
const AUDIT_MAX: usize = 10_000;

/// Returns the routes.
pub(crate) fn routes() -> Routes<Arc<Shared>> {
    Routes::default()
        .get(
            PATH_CODING,
            overview,
            "List coding agents and runs; `elsewhere=true` adds your runs on other machines",
        )
        .get(PATH_SESSIONS, sessions, "List sessions (`agent`, `workspace`, `limit`, `device=all`)")
        .get(&format!("{PATH_SESSIONS}/{{agent}}/{{id}}"), session, "Get a session's transcript")
        .get(PATH_SEARCH, search, "Search the sessions of all machines (`words`, `agent`, `limit`)")
        .get(PATH_USAGE, usage, "Report token usage (`per`, `days`)")
        .get(PATH_SPENT, spent, "Count the tokens used today, and by one agent (`id`, `since`)")
        .get(PATH_LOGINS, logins, INTERNAL)
        .post(PATH_SEND, send, "Start a run")
        .post(PATH_STOP_RUN, stop, "Stop a run")
        .post(PATH_INTERRUPT, interrupt, "Interrupt a session's turn")
        .get(&format!("{PATH_SESSIONS}/{{agent}}/{{id}}/changes"), changes, INTERNAL)
        .get(&format!("{PATH_SESSIONS}/{{agent}}/{{id}}/timeline"), timeline, INTERNAL)
        .post(PATH_MOVE, move_session, "Move a session to another machine")
        .get(PATH_COPIES, copies, "List the sessions that are copied to other machines")
        .post(PATH_COPIES, copy, "Start or stop copying a session")
        .get(&format!("{PATH_RUNS}/{{run}}"), run, "Get a run; `after=N` waits for a later event")
        .get(PATH_CODING_EVENTS, events::stream, "Stream the events of this machine's runs")
        .get(
            PATH_SOCKET,
            events::socket,
            r#"Stream run events over a WebSocket; first send `{"kind":"auth","token":TOKEN}`"#,
        )
        .get(PATH_AUDIT, audit, "Read the audit log (`limit`)")
        .post(
            PATH_RIGHTS,
            rights,
            "Grant permissions (`who`, `rights`, `agents`, `folders`, `seconds`, `device`)",
        )
        .post(PATH_ACCESS, access, "Approve an access request (`who`, `rights`, `seconds`)")
        .get(PATH_GRANTS, grants, "List permissions")
        .get(PATH_PERMISSIONS, permissions, "List all that each other machine may do here")
        .post(PATH_GRANTS, grant, "Set an access level (`who`, `access`)")
        .get(PATH_APPROVALS, approvals, "List pending approvals")
        .post(PATH_APPROVALS, answer, "Answer an approval")
        .post(PATH_AWAY, away, "Mark yourself as away or back")
        .post(PATH_ENDPOINTS, add_endpoint, "Add a model as an agent")
        .post(
            PATH_ACP_AGENTS,
            add_acp_agent,
            "Add an ACP agent (`name`, `program`, `arguments`, `variables`)",
        )
        .delete(
            &format!("{PATH_ENDPOINTS}/{{name}}"),
            remove_endpoint,
            "Remove an added model or agent",
        )
        .unlisted(&format!("{PATH_CODING}/{{action}}"), any(unknown_action))
}

/// An error response of these routes.
enum RouteError {
    /// An error of the coding agents, reported with the codes of nanoMuse.
    Coding(ApiError),
    /// An error that is reported with the general codes, like those of all other routes.
    General(ErrorResponse),
}

impl From<ApiError> for RouteError {
    fn from(error: ApiError) -> Self {
        Self::Coding(error)
    }
}

impl From<ErrorResponse> for RouteError {
    fn from(error: ErrorResponse) -> Self {
        Self::General(error)
    }
}

impl IntoResponse for RouteError {
    fn into_response(self) -> Response {
        match self {
            Self::Coding(error) => {
                let status = StatusCode::from_u16(CodingCode::of(&error).status());
                let status = status.unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
                (status, Json(coding::body(&error))).into_response()
            }
            Self::General(error) => error.into_response(),
        }
    }
}

/// The query parameters of these routes.
#[derive(Debug, Default)]
pub(super) struct Params {
    agent: Option<String>,
    workspace: Option<String>,
    id: Option<String>,
    limit: Option<usize>,
    device: Option<String>,
    fresh: bool,
    elsewhere: bool,
    before: Option<u64>,
    since: Option<f64>,
    after: Option<u64>,
    words: String,
    per: Grouping,
    days: Option<u32>,
    by: Option<String>,
}

impl QueryParams for Params {
    const USAGE: &str = "give agent, workspace, id, limit, device, fresh, elsewhere, before, \
                         since, after, words, per, days or by";

    fn set(&mut self, name: &str, value: String) -> Option<Result<(), ApiError>> {
        fn number<T: std::str::FromStr>(name: &str, value: &str) -> Result<Option<T>, ApiError> {
            let wrong = |_error| bad_query(format!("{name} in the query is not a number"));
            value.parse().map(Some).map_err(wrong)
        }
        let mut read = || {
            match name {
                "agent" => self.agent = non_empty(value.clone()),
                "workspace" => self.workspace = non_empty(value.clone()),
                "id" => self.id = non_empty(value.clone()),
                "limit" => self.limit = number(name, &value)?,
                "device" => self.device = non_empty(value.clone()),
                "fresh" => self.fresh = value == "1" || parse_bool(name, &value)?,
                "elsewhere" => self.elsewhere = value == "1" || parse_bool(name, &value)?,
                "before" => self.before = number(name, &value)?,
                "since" => self.since = number(name, &value)?,
                "after" => self.after = number(name, &value)?,
                "words" => self.words.clone_from(&value),
                "per" => {
                    self.per = value.parse().map_err(|how| bad_query(format!("per: {how}")))?;
                }
                "days" => self.days = number(name, &value)?,
                "by" => self.by = non_empty(value.clone()),
                _ => return Ok(false),
            }
            Ok(true)
        };
        match read() {
            Ok(true) => Some(Ok(())),
            Ok(false) => None,
            Err(error) => Some(Err(error)),
        }
    }
}

impl Params {
    fn agent(&self) -> Result<Option<AgentKind>, ApiError> {
        self.agent.as_deref().map(agent_kind).transpose()
    }

    fn limit(&self) -> usize {
        self.limit.unwrap_or(SESSIONS_DEFAULT).max(1)
    }
}

fn agent_kind(name: &str) -> Result<AgentKind, ApiError> {
    name.parse().map_err(|text: String| ApiError::because(Reason::UnknownAgent, text))
}

/// Parses the body of a route that nanoMuse does not have. On nanoMuse's own routes, `parse_body`
/// is called directly, so that an invalid body gets the code `usage`.
fn parse_general<T: Body>(body: Result<Bytes, BytesRejection>) -> Result<T, ErrorResponse> {
    Ok(parse_body(body)?)
}

fn non_empty(value: String) -> Option<String> {
    Some(value).filter(|value| !value.is_empty())
}

/// Returns the given caller, or else the owner of this machine.
pub(crate) fn caller_or_owner(shared: &Shared, by: Option<String>) -> String {
    by.filter(|by| !by.is_empty())
        .unwrap_or_else(|| nexus_node_core::owner::id(&shared.node.context))
}

async fn overview(
    State(shared): State<Arc<Shared>>,
    Query(params): Query<Params>,
) -> Result<Json<AgentsView>, RouteError> {
    let request = AgentRequest::Overview { fresh: params.fresh };
    let by = caller_or_owner(&shared, params.by);
    let device = params.device;
    let agents = &shared.node.agents;
    let mut view: AgentsView = agents.router.ask(&by, device.as_deref(), request).await?;
    if params.elsewhere && device.is_none() {
        view.runs.extend(agents.remote_runs.started_by(&by, LISTED_RUNS_MAX).await);
        view.runs.sort_by(|one, other| other.started_at.total_cmp(&one.started_at));
        view.runs.truncate(LISTED_RUNS_MAX);
    }
    view.device = device;
    Ok(Json(view))
}

async fn sessions(
    State(shared): State<Arc<Shared>>,
    Query(params): Query<Params>,
) -> Result<Json<SessionList>, RouteError> {
    let agents = &shared.node.agents;
    let agent = params.agent()?;
    let limit = params.limit();
    let by = caller_or_owner(&shared, params.by);
    let wanted =
        SessionFilter { agent, workspace: params.workspace, id: params.id, limit, skip: None };
    if params.device.as_deref() == Some(ALL) {
        return Ok(Json(agents.lists.list_all(&by, &wanted).await));
    }
    let device = params.device.as_deref();
    let mut list = agents.lists.list_machine(&by, device, &wanted).await?;
    for session in &mut list.sessions {
        session.device = params.device.clone();
    }
    Ok(Json(list))
}

async fn session(
    State(shared): State<Arc<Shared>>,
    path: Result<Path<(String, String)>, PathRejection>,
    Query(params): Query<Params>,
) -> Result<Json<Transcript>, RouteError> {
    let (agent, id) = session_path(path)?;
    let request = AgentRequest::Session {
        agent,
        id,
        before: params.before.map(|before| before.try_into().unwrap_or(u32::MAX)),
        limit: params.limit,
        since: params.since,
    };
    let by = caller_or_owner(&shared, params.by);
    let device = params.device;
    let mut found: Transcript =
        shared.node.agents.router.ask(&by, device.as_deref(), request).await?;
    found.session.device = device;
    Ok(Json(found))
}

/// Returns the session that a path names.
fn session_path(
    path: Result<Path<(String, String)>, PathRejection>,
) -> Result<(AgentKind, String), ApiError> {
    let no_text = |_error| ApiError::because(Reason::NoSession, "the path is not UTF-8");
    let Path((agent, id)) = path.map_err(no_text)?;
    Ok((agent_kind(&agent)?, id))
}

async fn search(
    State(shared): State<Arc<Shared>>,
    Query(params): Query<Params>,
) -> Result<Json<SearchResult>, RouteError> {
    if params.words.trim().is_empty() {
        let text = "words are missing: give words=TEXT";
        return Err(ApiError::invalid(text).into());
    }
    let agent = params.agent()?;
    let limit = params.limit();
    let by = caller_or_owner(&shared, params.by);
    let agents = &shared.node.agents;
    Ok(Json(agents.lists.search(&by, &params.words, agent, limit).await))
}

async fn usage(
    State(shared): State<Arc<Shared>>,
    Query(params): Query<Params>,
) -> Result<Json<UsageReport>, RouteError> {
    let by = caller_or_owner(&shared, params.by);
    let days = params.days.unwrap_or(DAYS);
    let device = params.device.as_deref().filter(|device| *device != ALL);
    Ok(Json(shared.node.agents.usage_reports.collect(&by, device, params.per, days).await?))
}

async fn spent(State(shared): State<Arc<Shared>>, Query(params): Query<Params>) -> Json<Spent> {
    let agents = &shared.node.agents;
    let conversation = match &params.id {
        Some(id) => agents.usage.tokens_since(id, params.since.map_or(0, time::from_seconds)).await,
        None => None,
    };
    Json(Spent { today: agents.usage.tokens_today().await, conversation })
}

async fn logins(State(shared): State<Arc<Shared>>) -> Json<LoginReport> {
    Json(shared.node.agents.programs.logins().await)
}

async fn send(
    State(shared): State<Arc<Shared>>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<Run>, RouteError> {
    let mut request: SendRequest = parse_body(body)?;
    request.check_lengths()?;
    let by = caller_or_owner(&shared, request.by.take());
    let device = request.device.take();
    let agents = &shared.node.agents;
    let waits = std::mem::take(&mut request.wait);
    let send_request = AgentRequest::send(None, request);
    let mut run: Run = agents.router.ask(&by, device.as_deref(), send_request).await?;
    while waits && run.ended_at.is_none() {
        let follow = AgentRequest::Run { id: run.id, after: Some(run.seq) };
        run = agents.router.ask::<RunUpdate>(&by, device.as_deref(), follow).await?.run;
    }
    run.device = device;
    Ok(Json(run))
}

async fn stop(
    State(shared): State<Arc<Shared>>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<Stopped>, RouteError> {
    let StopRequest { run, device, by } = parse_body(body)?;
    if run.trim().is_empty() {
        return Err(ApiError::invalid("run is empty: give the id of a run").into());
    }
    let agents = &shared.node.agents;
    Ok(Json(
        agents
            .router
            .ask(&caller_or_owner(&shared, by), device.as_deref(), AgentRequest::Stop { run })
            .await?,
    ))
}

async fn interrupt(
    State(shared): State<Arc<Shared>>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<Stopped>, RouteError> {
    let InterruptRequest { agent, session_id: id, close, device, by } = parse_general(body)?;
    let request = AgentRequest::Interrupt { agent, id, close };
    Ok(Json(
        shared
            .node
            .agents
            .router
            .ask(&caller_or_owner(&shared, by), device.as_deref(), request)
            .await?,
    ))
}

async fn changes(
    State(shared): State<Arc<Shared>>,
    path: Result<Path<(String, String)>, PathRejection>,
    Query(params): Query<Params>,
) -> Result<Json<Changes>, RouteError> {
    let (agent, id) = session_path(path)?;
    let by = caller_or_owner(&shared, params.by);
    let device = params.device;
    let request = AgentRequest::Changes { agent, id };
    Ok(Json(shared.node.agents.router.ask(&by, device.as_deref(), request).await?))
}

async fn timeline(
    State(shared): State<Arc<Shared>>,
    path: Result<Path<(String, String)>, PathRejection>,
    Query(params): Query<Params>,
) -> Result<Json<Timeline>, RouteError> {
    let (agent, id) = session_path(path)?;
    let anchor = params.before.map_or(Anchor::Latest, Anchor::Before);
    let by = caller_or_owner(&shared, params.by);
    let device = params.device;
    let request = AgentRequest::Timeline { agent, id, anchor };
    Ok(Json(shared.node.agents.router.ask(&by, device.as_deref(), request).await?))
}

async fn move_session(
    State(shared): State<Arc<Shared>>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<Moved>, RouteError> {
    let mut request: MoveRequest = parse_general(body)?;
    let by = caller_or_owner(&shared, request.by.take());
    Ok(Json(shared.node.agents.mover.move_session(&by, request).await?))
}

async fn copies(
    State(shared): State<Arc<Shared>>,
    Query(params): Query<Params>,
) -> Result<Json<CopyList>, RouteError> {
    let by = caller_or_owner(&shared, params.by);
    let device = params.device;
    let request = AgentRequest::Transfer(TransferStep::ListCopies);
    Ok(Json(shared.node.agents.router.ask(&by, device.as_deref(), request).await?))
}

async fn copy(
    State(shared): State<Arc<Shared>>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<CopyList>, RouteError> {
    let CopyRequest { agent, session_id: id, device, on, by } = parse_general(body)?;
    let by = caller_or_owner(&shared, by);
    let agents = &shared.node.agents;
    let copy = AgentRequest::Transfer(TransferStep::SetCopy { agent, id, keeper: on });
    agents.router.ask::<Value>(&by, device.as_deref(), copy).await?;
    let list = AgentRequest::Transfer(TransferStep::ListCopies);
    Ok(Json(agents.router.ask(&by, device.as_deref(), list).await?))
}

async fn run(
    State(shared): State<Arc<Shared>>,
    path: Result<Path<String>, PathRejection>,
    Query(params): Query<Params>,
) -> Result<Json<RunUpdate>, RouteError> {
    let id = crate::respond::path_segment(path, "run").map_err(ErrorResponse)?;
    let request = AgentRequest::Run { id, after: params.after };
    let by = caller_or_owner(&shared, params.by);
    let device = params.device;
    let mut found: RunUpdate =
        shared.node.agents.router.ask(&by, device.as_deref(), request).await?;
    found.run.device = device;
    Ok(Json(found))
}

async fn audit(
    State(shared): State<Arc<Shared>>,
    Query(params): Query<Params>,
) -> Result<Json<Audit>, RouteError> {
    if params.device.is_some() {
        let text = "each machine keeps its own audit log: ask that machine";
        return Err(ApiError::invalid(text).with_field("device").into());
    }
    let limit = params.limit.unwrap_or(SESSIONS_DEFAULT).min(AUDIT_MAX);
    Ok(Json(Audit { entries: shared.node.agents.audit.latest(limit).await? }))
}

async fn unknown_action() -> RouteError {
    let text = "unknown route for coding agents: the routes are sessions, search, send, stop, \
                interrupt, move, events, rights, approvals and audit";
    ApiError::because(Reason::UnknownAction, text).into()
}

async fn grants(State(shared): State<Arc<Shared>>) -> Result<Json<GrantList>, ErrorResponse> {
    Ok(Json(shared.node.agents.grants.list()?))
}

async fn permissions(
    State(shared): State<Arc<Shared>>,
) -> Result<Json<PermissionList>, ErrorResponse> {
    Ok(Json(shared.node.agents.grants.by_machine()?))
}

async fn grant(
    State(shared): State<Arc<Shared>>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<GrantList>, RouteError> {
    // Unknown fields are ignored here, but a restriction must never be.
    let fields = body.as_ref().ok().and_then(|body| json::parse(&json::decode(body)).ok());
    let has = |name: &&&str| fields.as_ref().is_some_and(|fields| fields.get(**name).is_some());
    if let Some(name) = ["rights", "agents", "folders", "seconds"].iter().find(has) {
        let text = format!("unknown field {name}, so nothing was changed: POST {PATH_RIGHTS}");
        return Err(ApiError::invalid(text).into());
    }
    let mut request = RightsRequest::from(parse_general::<GrantRequest>(body)?);
    let by = caller_or_owner(&shared, request.by.take());
    Ok(Json(shared.node.agents.grants.grant(&by, request, None).await.map_err(ErrorResponse)?))
}

async fn rights(
    State(shared): State<Arc<Shared>>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<GrantList>, ErrorResponse> {
    let mut request: RightsRequest = parse_general(body)?;
    let by = caller_or_owner(&shared, request.by.take());
    Ok(Json(shared.node.agents.grants.grant(&by, request, None).await?))
}

async fn access(
    State(shared): State<Arc<Shared>>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<GrantList>, ErrorResponse> {
    let mut request: RightsRequest = parse_general(body)?;
    let by = caller_or_owner(&shared, request.by.take());
    Ok(Json(shared.node.agents.grants.approve(&by, request, None).await?))
}

async fn approvals(
    State(shared): State<Arc<Shared>>,
    Query(params): Query<Params>,
) -> Result<Json<ApprovalList>, ErrorResponse> {
    let approver = &shared.node.agents.approver;
    let by = caller_or_owner(&shared, params.by);
    let waiting = approver.pending_approvals(&by)?;
    Ok(Json(ApprovalList { approvals: approver.with_details(&by, waiting).await }))
}

async fn answer(
    State(shared): State<Arc<Shared>>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<Done>, ErrorResponse> {
    let mut request: AnswerRequest = parse_general(body)?;
    let by = caller_or_owner(&shared, request.by.take());
    let verb = if request.allow { "may" } else { "will not" };
    let answered = shared.node.agents.approver.answer(&by, request, None).await?;
    let text = match answered.agent_of_action() {
        Some(name) => format!("{name} {verb} answer on {}", answered.device),
        None => format!("your answer was sent to {} on {}", answered.agent, answered.device),
    };
    Ok(Json(Done::new(text)))
}

async fn away(
    State(shared): State<Arc<Shared>>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<Done>, ErrorResponse> {
    let AwayRequest { away } = parse_general(body)?;
    shared.node.agents.approvals.dialogs.set_away(away);
    Ok(Json(Done::new(match away {
        true => {
            "Codex asks for approvals in the web UI first, until you run `nexus agents approvals \
             terminal`. Press a key in its terminal to get the dialog there"
        }
        false => {
            "Codex asks for approvals in its terminal, unless no key was pressed there for \
                  five minutes"
        }
    })))
}

async fn add_endpoint(
    State(shared): State<Arc<Shared>>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<EndpointView>, RouteError> {
    Ok(Json(shared.node.agents.models.add_endpoint(parse_general(body)?).await?))
}

async fn add_acp_agent(
    State(shared): State<Arc<Shared>>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<AcpAgent>, RouteError> {
    Ok(Json(shared.node.agents.models.add_acp_agent(parse_general(body)?)?))
}

async fn remove_endpoint(
    State(shared): State<Arc<Shared>>,
    path: Result<Path<String>, PathRejection>,
) -> Result<Json<Done>, RouteError> {
    let name = crate::respond::path_segment(path, "name").map_err(ErrorResponse)?;
    shared.node.agents.models.remove(&name)?;
    shared.node.agents.worker.settings.withdraw_offers(&name).await.map_err(ErrorResponse)?;
    Ok(Json(Done::new(format!("{name} is removed; its sessions can still be read"))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_has_a_default_and_a_minimum() {
        let mut params = Params::default();
        assert_eq!(params.limit(), 30);
        for (given, limit) in [("0", 1), ("1", 1), ("200", 200), ("99999", 99_999)] {
            params.set("limit", given.to_owned()).unwrap().unwrap();
            assert_eq!(params.limit(), limit, "{given}");
        }
        assert!(params.set("limit", "many".to_owned()).unwrap().is_err());
    }
}
