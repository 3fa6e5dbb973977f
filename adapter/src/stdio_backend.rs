//! The backend of `nexus mcp`: calls the local node over HTTP, and retries while it is down.

use std::time::Duration;

use nexus_contract::ApiError;
use nexus_contract::http::ToolCall;
use nexus_contract::mail::Read;
use nexus_contract::tool::Tool as _;
use nexus_vendors::driver::ENV_CONVERSATION_FILE;
use nexus_vendors::hooks::IdentitySource;
use rmcp::RoleServer;
use rmcp::service::RequestContext;
use serde_json::{Map, Value};

use crate::caller::{self, Process};
use crate::client::{ClientError, LocalNode};
use crate::server::{Backend, Purpose, marks_as_read};
use crate::silent_timeouts::SilentTimeouts;
use crate::stdio::Options;

/// The timeout for reporting a lost result. Clients kill a server that needs two seconds to end.
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);

/// The backend of one client. It lives as long as the client's pipe.
#[derive(Debug)]
pub(crate) struct StdioBackend {
    node: LocalNode,
    options: Options,
    process: Process,
    /// The client that started this process.
    client_process: Option<String>,
    /// The session that was current when the client started this process.
    client_session: Option<String>,
    /// The parent of this process. It is looked up at the start, because orphans get a new one.
    parent_process: Option<String>,
    /// This process, as the operating system knows it.
    server_process: Option<String>,
    timeouts: SilentTimeouts,
}

impl StdioBackend {
    /// Creates the backend without connecting: the node may be down.
    pub(crate) fn new(options: Options) -> Self {
        let node = LocalNode::new(options.endpoint.clone());
        let host = options.environment.host();
        let client = host.process.and_then(crate::process::find);
        let client_process = client.map(|client| client.to_string());
        let parent = options.environment.parent.and_then(crate::process::find);
        Self {
            node,
            options,
            process: Process::random(),
            client_process,
            client_session: host.session,
            parent_process: parent.map(|parent| parent.to_string()),
            server_process: crate::process::find(std::process::id()).map(|own| own.to_string()),
            timeouts: SilentTimeouts::default(),
        }
    }

    /// Adds the identity of an agent whose calls carry none. The MCP client's name decides, because
    /// the environment may also have the variables of another agent that started this one.
    fn with_server_identity(&self, mut call: ToolCall) -> ToolCall {
        // The agent of a run may name a session of its own, which nexus knows by another id.
        if let Some(file) = (self.options.environment.variable)(ENV_CONVERSATION_FILE)
            && let Ok(conversation) = std::fs::read_to_string(file)
        {
            return ToolCall { caller: None, conversation: Some(conversation), ..call };
        }
        let is_unnamed = call.caller.is_none() && call.conversation.is_none();
        let client = if is_unnamed { call.client_name.as_deref() } else { None };
        let Some(hooks) = client.and_then(nexus_vendors::hooks_of_mcp_client) else { return call };
        match hooks.info().identity {
            IdentitySource::ParentProcess => call.client_process.clone_from(&self.parent_process),
            IdentitySource::Variable(name) => {
                let session = (self.options.environment.variable)(name);
                call.conversation = session.map(|id| format!("{}:{id}", hooks.info().agent.id()));
            }
            IdentitySource::Call | IdentitySource::ToolUse => {}
        }
        call
    }
}

impl Backend for StdioBackend {
    fn build_call(
        &self,
        tool: &str,
        arguments: Map<String, Value>,
        context: &RequestContext<RoleServer>,
    ) -> Result<ToolCall, ApiError> {
        let claim = caller::claim(&context.meta);
        let is_chosen = context.meta.contains_key(caller::IDEMPOTENCY_KEY);
        let request_id = caller::request_id(tool, &context.meta, claim.call_id)?;
        let client = context.client_info().map(|info| info.name);
        let cwd = &self.options.cwd;
        let instance = self.options.id.clone();
        Ok(self.with_server_identity(ToolCall {
            tool: tool.to_owned(),
            args: Value::Object(arguments),
            instance_given: instance.is_some(),
            instance_id: Some(
                instance.unwrap_or_else(|| caller::instance_id(cwd, client.as_deref())),
            ),
            caller: claim.caller,
            conversation: claim.conversation,
            subagent: claim.subagent,
            request_id: Some(request_id.unwrap_or_else(|| self.process.next_request_id())),
            request_id_is_optional: !is_chosen,
            process: Some(self.process.id()),
            cwd: Some(cwd.display().to_string()),
            client_name: client,
            client_process: self.client_process.clone(),
            client_session: self.client_session.clone(),
            server_process: self.server_process.clone(),
            ..ToolCall::default()
        }))
    }

    async fn execute(
        &self,
        mut call: ToolCall,
        purpose: Purpose,
        _context: &RequestContext<RoleServer>,
    ) -> Result<Map<String, Value>, ApiError> {
        let retry_for = match purpose {
            Purpose::Model | Purpose::Resource => self.options.retry_for,
            Purpose::List => Duration::ZERO,
        };
        // Hooks tell the node what has become of an agent's reads.
        let is_watched = call.tool == Read::NAME && call.caller.is_none();
        let reader = call.conversation.clone().unwrap_or_default();
        let read = is_watched.then(|| self.timeouts.begin(reader));
        call.follows_lost_read = read.as_ref().is_some_and(|read| read.follows_lost_read);

        let mut outcome = self.node.call_with_retries(&call, retry_for).await;
        // No person chose the id, and the call matters more than its id. Without an id the call is
        // not repeated when it may have been executed, so it still has at most one effect.
        let is_out_of_ids = outcome.as_ref().is_err_and(ClientError::is_out_of_request_ids);
        if call.request_id_is_optional && is_out_of_ids {
            call.request_id = None;
            outcome = self.node.call_with_retries(&call, retry_for).await;
        }

        if let (Some(read), Ok(result)) = (read, &outcome) {
            read.end(result);
        }

        // The node may have answered into a broken connection.
        if marks_as_read(&call.tool) && matches!(outcome, Err(ClientError::NotReachable { .. })) {
            self.report_cancelled(call.clone()).await;
        }
        outcome.map_err(|error| error.into_api_error(call.request_id.as_deref()))
    }

    async fn report_cancelled(&self, call: ToolCall) {
        // With a new process id, the node delivers again the messages that the old process fetched
        // but may not have shown.
        self.process.renew();

        // The report must not be held like the wait that it is about.
        let call = ToolCall { undelivered: true, args: Value::Object(Map::new()), ..call };
        let node = self.node.clone().with_timeout(REPORT_TIMEOUT);
        let reported = tokio::time::timeout(REPORT_TIMEOUT, node.call(&call)).await;
        if !reported.is_ok_and(|outcome| outcome.is_ok()) {
            tracing::debug!("cannot tell the node that a result was not delivered");
        }
    }
}
