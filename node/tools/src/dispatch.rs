//! The dispatch table, which maps each tool of the contract to its handler.

use std::sync::Arc;

use futures::future::BoxFuture;
use nexus_contract::board::Board;
use nexus_contract::chat::{ReadMessages, SendMessage};
use nexus_contract::coding_tool::CodingAgents;
use nexus_contract::conversations::{Listen, Peers, SetProfile};
use nexus_contract::decisions::Decide;
use nexus_contract::documents::{
    GetGlobalDoc, GetGlobalStrategy, ListGlobalDocs, SyncGlobalDoc, UpdateGlobalStrategy,
};
use nexus_contract::events::ListEvents;
use nexus_contract::http::ToolCall;
use nexus_contract::mail::{Broadcast, Read, Reply, Send};
use nexus_contract::maintenance::HostMaintenance;
use nexus_contract::meetings::{
    ArchiveMeeting, EndMeeting, Invite, JoinMeeting, LeaveMeeting, ListMeetings, ReopenMeeting,
    Stance, StartMeeting,
};
use nexus_contract::outbox::QUEUED_FIELD;
use nexus_contract::principles::Principles;
use nexus_contract::projects::{
    GetGlobalTopology, GetProject, HostDeleteProject, RenameProject, SearchProjects,
    SyncProjectAssets, UpdateProject, UploadProjectAsset,
};
use nexus_contract::receipts::Receipts;
use nexus_contract::reminders::Remind;
use nexus_contract::rooms::Rooms;
use nexus_contract::search::Search;
use nexus_contract::tasks::{CancelTask, CreateTask, GetTask, ListTasks, UpdateTask};
use nexus_contract::tool::Tool;
use nexus_contract::validate::{self, Checked};
use nexus_contract::{ApiError, ErrorCode, catalog, ids};
use nexus_domain::command::Confirmation;
use nexus_node_coding::{Agents, ClusterSearch, CodingTool, Replies, Worker};
use nexus_node_core::agent_tokens::Bearer;
use nexus_node_core::caller::{self, CallerState};
use nexus_node_core::{Call, Context, ToolResult, owner, with_note};
use nexus_node_repos::{PullRequests, Registry};
use nexus_rt::boxed;
use serde_json::{Map, Value, json};

use crate::content::{assets, documents, projects, search};
use crate::messaging::delivery::Delivery;
use crate::messaging::{
    chat, conversations, instances, mail, maintenance, meetings, receipts, rooms,
};
use crate::suggestions::GivenNames;
use crate::work::{decisions, principles, reminders, tasks, unshared_commits};
use crate::{events, pagination, token_rules};

/// Serves tool calls.
#[derive(Debug, Clone)]
pub struct Tools {
    context: Context,
    delivery: Arc<Delivery>,
    coding: Arc<CodingTool>,
    worker: Arc<Worker>,
    replies: Arc<Replies>,
    search: Arc<ClusterSearch>,
    pull_requests: Arc<PullRequests>,
    registry: Arc<Registry>,
}

impl Tools {
    /// Creates the dispatcher.
    pub fn new(context: Context, agents: &Agents, delivery: Arc<Delivery>) -> Self {
        Self {
            context,
            delivery,
            coding: Arc::clone(&agents.tool),
            worker: Arc::clone(&agents.worker),
            replies: Arc::clone(&agents.replies),
            search: Arc::clone(&agents.search),
            pull_requests: Arc::clone(&agents.repos.pull_requests),
            registry: Arc::clone(&agents.repos.registry),
        }
    }

    /// Serves one call.
    ///
    /// # Errors
    /// Any error of the contract. Nothing was changed then, except perhaps with `unknown_outcome`.
    #[boxed]
    pub async fn call(&self, request: ToolCall) -> ToolResult {
        self.call_as(request, None).await
    }

    /// Like [`Self::call`], within the limits of an agent token if one is given. The call must then
    /// come from [`Bearer::scope_call`].
    ///
    /// # Errors
    /// Same as [`Self::call`].
    #[boxed]
    pub async fn call_as(&self, request: ToolCall, bearer: Option<&Bearer>) -> ToolResult {
        let Some(spec) = catalog::find(&request.tool) else {
            return Err(ApiError::unknown_tool(&request.tool));
        };

        // This flag makes the request a report about its caller. No tool runs.
        if request.undelivered {
            self.note_cancelled(&request);
            return Ok(Map::new());
        }

        let invalid = |what| ApiError::invalid_arguments(spec.name, what);
        if let Some(id) = &request.request_id {
            ids::check_request("requestId", id).map_err(invalid)?;
        }
        let node = self.context.cluster.node();
        let presence = &*self.context.presence;
        let caller = caller::resolve(&request, node, presence).map_err(invalid)?;
        let caller =
            if catalog::depends_on_caller(spec.name) { caller } else { caller.or_instance() };

        // A token may call through any machine.
        if let (CallerState::Known(caller), None) = (&caller, bearer) {
            owner::check_caller(&self.context.cluster, &caller.id)?;
        }

        let peer_name = instances::wanted_name(&request, bearer);
        let subagent = match &caller {
            CallerState::Known(caller) => self.delivery.subagent_of(&caller.id, &request),
            CallerState::LostSession(_) | CallerState::Anonymous => None,
        };
        // A queued change is found and retried by its request id, so it must have one.
        let may_queue = request.queue && bearer.is_none();
        let new_id = || format!("queue-{:032x}", u128::from_le_bytes(nexus_rt::unique_bytes()));
        let request_id = request.request_id.or_else(|| may_queue.then(new_id));
        let request_id = request_id.as_deref();
        let id_is_optional = request.request_id_is_optional;
        let bytes_max = request.result_bytes_max.and_then(|max| usize::try_from(max).ok());
        let scope = bearer.map(|bearer| bearer.scope(&self.context)).transpose()?;
        let mut call = Call {
            request_id,
            id_is_optional,
            bytes_max,
            may_queue,
            scope: scope.as_ref(),
            follows_lost_read: request.follows_lost_read,
            is_untracked: request.untracked,
            subagent: subagent.as_deref(),
            ..Call::new(spec.name, caller)
        };

        // Check the token first: admitting an instance as a peer may write to the log.
        if let Some(bearer) = bearer {
            Box::pin(token_rules::check(&self.context, bearer, &call, &request.args)).await?;
        }
        let wants_news =
            request.from_mcp_client || rooms::asks_to_be_woken(spec.name, &request.args);
        let admission = instances::admit(&self.context, &call, peer_name, wants_news);
        call.is_from_instance_peer = Box::pin(admission).await?;
        call.confirmation = instances::confirms_itself(&call).then_some(Confirmation::Missing);
        let peer = if call.is_from_instance_peer { call.known_caller() } else { None };
        if let Some((peer, process)) = peer.zip(request.server_process.as_deref()) {
            self.delivery.watch_process(&peer.id, process);
        }

        let offset = pagination::offset(&request.args);
        // Look before the call, so that a conversation that ends during it is not revived below.
        let was_watched =
            call.known_caller().is_some_and(|caller| self.context.presence.is_watched(&caller.id));
        let names = GivenNames::of(&request.args);
        let mut args = request.args;
        // Redact secrets here, before any handler can write them to the log.
        nexus_rt::secrets::redact_json(&mut args);
        meetings::short_ids::expand_arguments(&self.context, &mut args).await;

        let result = run(self, &call, args).await;
        if result.is_err()
            && let Some(queued) = self.queued_result(&call)
        {
            return queued;
        }
        let result = result.map_err(|error| names.suggest(&self.context, &call, error));

        if let Some((caller, subagent)) = call.known_caller().zip(call.subagent)
            && let Some(id) = result.as_ref().ok().and_then(mail::sent_id)
        {
            self.delivery.note_subagent_question(&caller.id, subagent, id);
        }

        // Record this after the call, which may have registered its caller. A refused call counts
        // as activity too.
        if let Some(caller) = call.known_caller() {
            self.context.presence.record_call(
                &caller.id,
                caller.incarnation.unwrap_or(0),
                was_watched,
            );
        }

        let result = pagination::part(spec, result?, offset, bytes_max);
        // An instance has no hooks, so its news is attached to tool results.
        Ok(match peer {
            Some(peer) => self.delivery.add_news(&peer.id, result),
            None => result,
        })
    }

    /// Returns the result of a call that has failed because its change went to the outbox.
    fn queued_result(&self, call: &Call<'_>) -> Option<ToolResult> {
        if !call.may_queue {
            return None;
        }
        let caller = call.known_caller()?;
        let action = self.context.actions.find(&caller.id, call.request_id?)?;
        if let Some(why) = action.refusal {
            return Some(Err(ApiError::new(ErrorCode::Conflict, why)));
        }
        let message = nexus_node_format::outbox::queued_text(&action);
        let fields = [("status", json!("queued-local")), ("message", json!(message))];
        let fields = fields.into_iter().chain([(QUEUED_FIELD, json!(action))]);
        Some(Ok(fields.map(|(name, value)| (name.to_owned(), value)).collect()))
    }

    /// Records that the messages in a call's result did not reach their reader.
    pub fn note_undelivered(&self, call: &ToolCall) {
        if let Some(reader) = self.reader_of(call) {
            self.delivery.note_undelivered(&reader);
        }
    }

    /// Like [`Self::note_undelivered`], for a call that its client has given up.
    pub fn note_cancelled(&self, call: &ToolCall) {
        if let Some(reader) = self.reader_of(call) {
            self.delivery.note_cancelled(&reader);
        }
    }

    /// Returns the caller whose cursor a read may have moved. That of a subagent moves none.
    fn reader_of(&self, call: &ToolCall) -> Option<String> {
        let resolved = caller::resolve(call, self.context.cluster.node(), &*self.context.presence);
        let Ok(CallerState::Known(caller)) = resolved else { return None };
        self.delivery.subagent_of(&caller.id, call).is_none().then_some(caller.id)
    }
}

/// Calls a handler with the named fields of [`Tools`], or with the context if none is named.
macro_rules! call_handler {
    ($handler:path, $tools:ident, [], $call:ident, $input:ident) => {
        $handler(&$tools.context, $call, $input)
    };
    ($handler:path, $tools:ident, [$($field:ident),+], $call:ident, $input:ident) => {
        $handler($(&$tools.$field,)+ $call, $input)
    };
}

/// Generates `run` from a table. A handler takes the fields of [`Tools`] that the table names in
/// brackets (by default the context), the call, and the validated input.
macro_rules! dispatch {
    ($($tool:ty => $handler:path $([$($field:ident),+])?,)*) => {
        /// Validates the arguments of a call and serves it. Each tool has its own boxed future, so
        /// that a call does not copy one that is as large as the largest tool needs.
        fn run<'a>(tools: &'a Tools, call: &'a Call<'a>, args: Value) -> BoxFuture<'a, ToolResult> {
            match call.tool {
                $(<$tool as Tool>::NAME => Box::pin(async move {
                    let Checked { input, note } = validate::input::<$tool>(args)?;
                    let output =
                        call_handler!($handler, tools, [$($($field),+)?], call, input).await?;
                    ToolResult::Ok(with_note(output, note))
                }),)*
                other => {
                    let error = ApiError::internal(format!("tool {other} has no handler"));
                    Box::pin(std::future::ready(ToolResult::Err(error)))
                }
            }
        }

        #[cfg(test)]
        const SERVED: &[&str] = &[$(<$tool as Tool>::NAME),*];
    };
}

dispatch! {
    Peers => conversations::peers,
    SetProfile => conversations::set_profile,
    Listen => conversations::listen,
    Send => mail::send,
    Read => mail::reading::read [context, delivery],
    Reply => mail::reply,
    Broadcast => mail::broadcast,
    SendMessage => chat::send_message,
    ReadMessages => chat::read_messages,
    ListMeetings => meetings::list_meetings,
    StartMeeting => meetings::start_meeting [context, replies],
    EndMeeting => meetings::end_meeting,
    ArchiveMeeting => meetings::archive_meeting,
    ReopenMeeting => meetings::reopen_meeting,
    JoinMeeting => meetings::join_meeting,
    LeaveMeeting => meetings::leave_meeting,
    Stance => meetings::stances::stance,
    Invite => meetings::invitations::invite [context, replies],
    CreateTask => unshared_commits::create_task [context, pull_requests, registry],
    GetTask => tasks::get_task,
    ListTasks => tasks::list_tasks,
    UpdateTask => tasks::update_task,
    CancelTask => tasks::cancel_task,
    SyncProjectAssets => projects::sync_project_assets,
    UploadProjectAsset => assets::upload_project_asset,
    UpdateProject => projects::update_project,
    RenameProject => projects::rename_project,
    SearchProjects => projects::search_projects,
    GetGlobalTopology => projects::get_global_topology,
    GetProject => projects::get_project,
    HostDeleteProject => projects::host_delete_project,
    SyncGlobalDoc => documents::sync_global_doc,
    GetGlobalDoc => documents::get_global_doc,
    ListGlobalDocs => documents::list_global_docs,
    UpdateGlobalStrategy => documents::update_global_strategy,
    GetGlobalStrategy => documents::get_global_strategy,
    ListEvents => events::list_events,
    HostMaintenance => maintenance::host_maintenance,
    Receipts => receipts::receipts,
    CodingAgents => CodingTool::call [coding],
    Board => unshared_commits::board [context, worker, registry],
    Rooms => rooms::room,
    Decide => decisions::decide,
    Remind => reminders::remind,
    Principles => principles::principles,
    Search => search::search [search],
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::{Value, json};

    use super::SERVED;
    use nexus_node_core::with_note;

    #[test]
    fn note_is_appended_to_an_existing_one() {
        let with = |result: Value, note: Option<&str>| {
            let result = result.as_object().unwrap().clone();
            Value::Object(with_note(result, note.map(str::to_owned)))
        };
        assert_eq!(with(json!({"ok": true}), None), json!({"ok": true}));
        assert_eq!(with(json!({"ok": true}), Some("B.")), json!({"ok": true, "note": "B."}));
        assert_eq!(with(json!({"note": "A."}), Some("B.")), json!({"note": "A. B."}));
        assert_eq!(with(json!({"note": null}), Some("B.")), json!({"note": "B."}));
    }

    /// `with_note` would overwrite a note of any other type.
    #[test]
    fn every_output_note_is_a_string() {
        for tool in nexus_contract::catalog::all() {
            let note = tool.output_schema["properties"].get("note");
            let is_text = note.is_none_or(|note| note["type"].to_string().contains("string"));
            assert!(is_text, "{}: {note:?}", tool.name);
        }
    }

    #[test]
    fn every_tool_of_the_catalogue_has_a_handler() {
        let listed = nexus_contract::catalog::all().iter().map(|tool| tool.name);
        assert_eq!(listed.collect::<BTreeSet<_>>(), SERVED.iter().copied().collect());
    }
}
