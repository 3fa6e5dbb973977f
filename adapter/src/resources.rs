//! Documents, the strategy, projects and meetings as MCP resources, which clients can attach to a
//! conversation.
//!
//! Every resource is read by calling a tool, so that it always agrees with what the tool returns.
//! The rest of a document's result (who wrote it, whether it is stale) is in the `_meta` of the
//! contents. Like results of tools, long resources and long lists come in parts.

use nexus_contract::chat::{ReadMessages, ReadMessagesInput};
use nexus_contract::documents::{GetGlobalDoc, GetGlobalStrategy, ListGlobalDocs};
use nexus_contract::documents::{ListGlobalDocsInput, ListGlobalDocsOutput};
use nexus_contract::meetings::{
    ListMeetings, ListMeetingsInput, ListMeetingsOutput, MeetingStatus,
};
use nexus_contract::projects::{GetGlobalTopology, GetGlobalTopologyOutput, GetProject};
use nexus_contract::tool::{OFFSET, Tool};
use nexus_contract::{ApiError, ErrorCode, limits};
use rmcp::model::{
    ErrorData, ListResourceTemplatesResult, ListResourcesResult, MetaObject, ReadResourceResult,
    Resource, ResourceContents, ResourceTemplate,
};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

const MARKDOWN: &str = "text/markdown";
const JSON: &str = "application/json";
const STRATEGY: &str = "nexus://strategy";
const DOCUMENTS: &str = "nexus://documents/";
const PROJECTS: &str = "nexus://projects/";
const MEETINGS: &str = "nexus://meetings/";

/// The prefix of the cursor for more documents. The id of the last listed one follows.
const MORE_DOCUMENTS: &str = "documents/";
/// The cursor for the projects, which follow the documents.
const PROJECTS_CURSOR: &str = "projects";
/// The prefix of the cursor for more projects. The id of the last listed one follows.
const MORE_PROJECTS: &str = "projects/";
/// The cursor for the meetings, which follow the projects.
const MEETINGS_CURSOR: &str = "meetings";
/// The prefix of the cursor for older meetings. The id of the last listed one follows.
const OLDER_MEETINGS: &str = "meetings/";

/// The separator between a long resource's URI and the offset at which reading continues.
const OFFSET_QUERY: &str = "?offset=";

/// The tool and arguments that a resource is read with.
#[derive(Debug, PartialEq)]
pub(crate) struct ToolRequest {
    /// The tool.
    pub(crate) tool: &'static str,
    /// Its arguments.
    pub(crate) arguments: Map<String, Value>,
}

impl ToolRequest {
    fn new<T: Tool>(arguments: Value) -> Self {
        let arguments = arguments.as_object().cloned().unwrap_or_default();
        Self { tool: T::NAME, arguments }
    }
}

/// One page of the list of resources.
#[derive(Debug, PartialEq)]
pub(crate) enum Page {
    /// Documents, after the one with this id.
    Documents(Option<String>),
    /// Projects, after the one with this id.
    Projects(Option<String>),
    /// Meetings, older than the one with this id.
    Meetings(Option<String>),
}

impl Page {
    /// Returns the page that a cursor stands for. Without a cursor, that is the first one.
    ///
    /// # Errors
    /// Fails if the cursor is not from this list.
    pub(crate) fn from_cursor(cursor: Option<&str>) -> Result<Self, ErrorData> {
        match cursor {
            None => Ok(Self::Documents(None)),
            Some(PROJECTS_CURSOR) => Ok(Self::Projects(None)),
            Some(MEETINGS_CURSOR) => Ok(Self::Meetings(None)),
            Some(cursor) => {
                if let Some(id) = cursor.strip_prefix(MORE_DOCUMENTS) {
                    return Ok(Self::Documents(Some(id.to_owned())));
                }
                if let Some(id) = cursor.strip_prefix(MORE_PROJECTS) {
                    return Ok(Self::Projects(Some(id.to_owned())));
                }
                if let Some(id) = cursor.strip_prefix(OLDER_MEETINGS) {
                    return Ok(Self::Meetings(Some(id.to_owned())));
                }
                let text = "params.cursor is not from this list: leave it out to start again";
                Err(ErrorData::invalid_params(text, None))
            }
        }
    }

    /// Returns the request whose result [`Page::list`] takes.
    pub(crate) fn request(&self) -> ToolRequest {
        match self {
            Self::Documents(before) => {
                let input = ListGlobalDocsInput { before: before.clone() };
                ToolRequest::new::<ListGlobalDocs>(json!(input))
            }
            Self::Projects(_) => ToolRequest::new::<GetGlobalTopology>(json!({})),
            Self::Meetings(before) => {
                let limit = limits::MEETINGS_MAX;
                let input =
                    ListMeetingsInput { limit, before: before.clone(), ..Default::default() };
                ToolRequest::new::<ListMeetings>(json!(input))
            }
        }
    }

    /// Turns the result of the request into a list of resources.
    ///
    /// # Errors
    /// Fails if the result does not have the expected fields.
    pub(crate) fn list(
        &self,
        result: Map<String, Value>,
    ) -> Result<ListResourcesResult, ErrorData> {
        let (mut resources, mut next): (Vec<Resource>, _) = match self {
            Self::Documents(before) => {
                let found: ListGlobalDocsOutput = parse(result)?;
                let last = found.docs.last().map(|doc| doc.doc_id.clone());
                let documents = found.docs.into_iter().map(|doc| {
                    let description =
                        format!("written by {} at {}", doc.updated_by, doc.last_updated);
                    Resource::new(format!("{DOCUMENTS}{}", doc.doc_id), doc.doc_id)
                        .with_title(doc.title)
                        .with_description(description)
                        .with_mime_type(MARKDOWN)
                });
                let strategy = before.is_none().then(strategy);
                let next = match last {
                    Some(last) if found.more => format!("{MORE_DOCUMENTS}{last}"),
                    Some(_) | None => PROJECTS_CURSOR.to_owned(),
                };
                (strategy.into_iter().chain(documents).collect(), Some(next))
            }
            Self::Projects(after) => {
                let found: GetGlobalTopologyOutput = parse(result)?;
                let projects = found.projects.unwrap_or_default().into_values();
                let projects = projects.filter(|project| Some(&project.id) > after.as_ref());
                let projects = projects.map(|project| {
                    Resource::new(format!("{PROJECTS}{}", project.id), project.id)
                        .with_title(project.name)
                        .with_description(project.summary)
                        .with_mime_type(JSON)
                });
                (projects.collect(), Some(MEETINGS_CURSOR.to_owned()))
            }
            Self::Meetings(_) => {
                let found: ListMeetingsOutput = parse(result)?;
                let last = found.meetings.last().map(|meeting| meeting.id.clone());
                let next = if found.more {
                    last.map(|last| format!("{OLDER_MEETINGS}{last}"))
                } else {
                    None
                };
                let meetings = found.meetings.into_iter().map(|meeting| {
                    let description = format!(
                        "{}, started by {} at {}",
                        status_name(meeting.status),
                        meeting.initiator,
                        meeting.start_time
                    );
                    Resource::new(format!("{MEETINGS}{}", meeting.id), meeting.id)
                        .with_title(meeting.topic)
                        .with_description(description)
                        .with_mime_type(JSON)
                });
                (meetings.collect(), next)
            }
        };
        let fitting = fitting(&resources);
        if fitting < resources.len() {
            resources.truncate(fitting);
            let last = resources.last().map(|last| last.name.as_str()).unwrap_or_default();
            next = Some(format!("{}{last}", self.prefix()));
        }
        let mut listed = ListResourcesResult::with_all_items(resources);
        listed.next_cursor = next;
        Ok(listed)
    }
}

impl Page {
    /// Returns the cursor prefix for the next page of the same kind.
    fn prefix(&self) -> &'static str {
        match self {
            Self::Documents(_) => MORE_DOCUMENTS,
            Self::Projects(_) => MORE_PROJECTS,
            Self::Meetings(_) => OLDER_MEETINGS,
        }
    }
}

/// Returns the number of resources that fit into one result for a model.
fn fitting(resources: &[Resource]) -> usize {
    let bytes_max = usize::try_from(limits::MODEL_RESULT_BYTES_MAX).unwrap_or(usize::MAX);
    let mut bytes: usize = 0;
    let fits = |resource: &&Resource| {
        bytes = bytes.saturating_add(json!(resource).to_string().len());
        bytes <= bytes_max
    };
    resources.iter().take_while(fits).count()
}

/// Returns the fallback list for an unreachable node: only the strategy, which always exists. The
/// client must not cache it.
pub(crate) fn without_node() -> ListResourcesResult {
    ListResourcesResult::with_all_items(vec![strategy()]).with_ttl_ms(0)
}

/// Returns the templates of the resources' URIs.
pub(crate) fn templates() -> ListResourceTemplatesResult {
    let template = |prefix, field, name: &str, title, description, mime| {
        ResourceTemplate::new(format!("{prefix}{{{field}}}"), name)
            .with_title(title)
            .with_description(description)
            .with_mime_type(mime)
    };
    ListResourceTemplatesResult::with_all_items(vec![
        template(
            DOCUMENTS,
            "docId",
            "document",
            "Document",
            "A shared document, by its id.",
            MARKDOWN,
        ),
        template(
            PROJECTS,
            "projectId",
            "project",
            "Project",
            "A project's manifest, notes and list of assets, by its id.",
            JSON,
        ),
        template(
            MEETINGS,
            "meetingId",
            "meeting",
            "Meeting",
            "The latest messages and decisions of a meeting, by its id.",
            JSON,
        ),
    ])
}

/// Returns the request that reads a resource. [`contents`] takes its result.
///
/// # Errors
/// Fails if the URI matches no kind of resource.
pub(crate) fn read_request(uri: &str) -> Result<ToolRequest, ErrorData> {
    if let Some((whole, offset)) = uri.split_once(OFFSET_QUERY)
        && let Ok(offset) = offset.parse::<u64>()
    {
        let mut request = read_request(whole)?;
        request.arguments.insert(OFFSET.into(), offset.into());
        return Ok(request);
    }
    if uri == STRATEGY {
        return Ok(ToolRequest::new::<GetGlobalStrategy>(json!({})));
    }
    let id = |prefix: &str| uri.strip_prefix(prefix).filter(|id| !id.is_empty());
    if let Some(id) = id(DOCUMENTS) {
        return Ok(ToolRequest::new::<GetGlobalDoc>(json!({"docId": id})));
    }
    if let Some(id) = id(PROJECTS) {
        return Ok(ToolRequest::new::<GetProject>(json!({"projectId": id})));
    }
    if let Some(id) = id(MEETINGS) {
        let input = ReadMessagesInput {
            count: limits::MESSAGES_MAX,
            meeting_id: Some(id.to_owned()),
            latest: Some(true),
            ..ReadMessagesInput::default()
        };
        return Ok(ToolRequest::new::<ReadMessages>(json!(input)));
    }
    let shown: String = uri.chars().take(128).collect();
    let text =
        format!("unknown resource {shown:?}: see resources/list and resources/templates/list");
    Err(ErrorData::resource_not_found(text, Some(json!({"uri": uri}))))
}

/// Turns the result of a [`read_request`] into the contents of the resource. If that is only a part
/// of it, a second text says where the rest is.
pub(crate) fn contents(uri: &str, mut result: Map<String, Value>) -> ReadResourceResult {
    let next = result.remove("nextOffset").map(|offset| {
        let whole = uri.split_once(OFFSET_QUERY).map_or(uri, |(whole, _)| whole);
        result.remove("next");
        let next = format!("{whole}{OFFSET_QUERY}{offset}");
        ResourceContents::text(format!("There is more: read {next}"), next)
    });
    let contents = if uri.starts_with(PROJECTS) || uri.starts_with(MEETINGS) {
        let text = Value::Object(result).to_string();
        ResourceContents::text(text, uri).with_mime_type(JSON)
    } else {
        let text = result.remove("content");
        let text = text.as_ref().and_then(Value::as_str).unwrap_or_default();
        let rest = result.into_iter().map(|(key, value)| (format!("nexus/{key}"), value));
        let meta = MetaObject(rest.collect());
        ResourceContents::text(text, uri).with_mime_type(MARKDOWN).with_meta(meta)
    };
    ReadResourceResult::new([Some(contents), next].into_iter().flatten().collect())
}

/// Turns the error of a tool into one of the protocol. `uri` is that of the resource that was read;
/// a list has none.
pub(crate) fn to_protocol_error(error: &ApiError, uri: Option<&str>) -> ErrorData {
    let data = match error.retry_after {
        Some(seconds) => json!({"code": error.code, "retryAfter": seconds}),
        None => json!({"code": error.code}),
    };
    match uri {
        Some(uri) if error.code == ErrorCode::NotFound => {
            ErrorData::resource_not_found(error.to_string(), Some(json!({"uri": uri})))
        }
        // The cursor names a document or meeting that no longer exists.
        None if error.code == ErrorCode::NotFound => {
            let text = "params.cursor is out of date because the list has changed: leave it out to \
                start again";
            ErrorData::invalid_params(text, Some(data))
        }
        _ if error.code == ErrorCode::InvalidArguments => {
            ErrorData::invalid_params(error.text_with_code(), Some(data))
        }
        _ => ErrorData::internal_error(error.text_with_code(), Some(data)),
    }
}

fn strategy() -> Resource {
    Resource::new(STRATEGY, "strategy")
        .with_title("Strategy")
        .with_description("The team's goals and strategy.")
        .with_mime_type(MARKDOWN)
}

fn status_name(status: MeetingStatus) -> &'static str {
    match status {
        MeetingStatus::Active => "active",
        MeetingStatus::Closed => "closed",
        MeetingStatus::Archived => "archived",
    }
}

fn parse<T: DeserializeOwned>(result: Map<String, Value>) -> Result<T, ErrorData> {
    serde_json::from_value(Value::Object(result)).map_err(|error| {
        let text = format!("the node answered in the format of another version: {error}");
        ErrorData::internal_error(text, None)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn projects_are_listed_by_id() {
        let node = json!({
            "id": "web", "name": "Web", "summary": "what people see",
            "lastActive": "2026-01-01T00:00:00.000Z",
        });
        let result = json!({"mode": "list", "projects": {"web": node}});
        let Value::Object(result) = result else { panic!("not an object") };
        let listed = Page::Projects(None).list(result).unwrap();
        let [project] = listed.resources.as_slice() else { panic!("{listed:?}") };
        assert_eq!((project.uri.as_str(), project.name.as_str()), ("nexus://projects/web", "web"));
        assert_eq!(project.mime_type.as_deref(), Some(JSON));
        assert_eq!(listed.next_cursor.as_deref(), Some(MEETINGS_CURSOR));
        assert_eq!(Page::from_cursor(Some(MEETINGS_CURSOR)).unwrap(), Page::Meetings(None));
    }

    #[test]
    fn meetings_are_listed_in_pages_and_read_as_history() {
        let meeting = json!({
            "id": "20260102030405-plan-000k", "topic": "The plan", "status": "active",
            "initiator": "codex:a", "startTime": "2026-01-02T03:04:05.000Z", "participants": [],
            "members": [], "messageCount": 0, "decisionCount": 0, "wakes": 0, "endReason": null,
            "proposal": null,
        });
        let result = |more: bool| {
            let result = json!({
                "count": 1, "activeMeetingId": null, "meetings": [meeting], "more": more,
            });
            result.as_object().cloned().unwrap()
        };
        let listed = Page::Meetings(None).list(result(true)).unwrap();
        let [found] = listed.resources.as_slice() else { panic!("{listed:?}") };
        let uri = "nexus://meetings/20260102030405-plan-000k";
        assert_eq!((found.uri.as_str(), found.title.as_deref()), (uri, Some("The plan")));
        let description = "active, started by codex:a at 2026-01-02T03:04:05.000Z";
        assert_eq!(found.description.as_deref(), Some(description));
        let older = listed.next_cursor.unwrap();
        let page = Page::from_cursor(Some(&older)).unwrap();
        assert_eq!(page, Page::Meetings(Some("20260102030405-plan-000k".to_owned())));
        let arguments = json!({"limit": 200, "before": "20260102030405-plan-000k"});
        assert_eq!(Value::Object(page.request().arguments), arguments);
        assert_eq!(page.list(result(false)).unwrap().next_cursor, None);
        // Reading the history marks nothing as read, and needs no caller.
        let request = read_request(uri).unwrap();
        let history =
            json!({"count": 500, "meetingId": "20260102030405-plan-000k", "latest": true});
        assert_eq!((request.tool, Value::Object(request.arguments)), ("read_messages", history));
    }

    #[test]
    fn long_resources_and_lists_are_paginated() {
        let request = read_request("nexus://documents/spec?offset=30000").unwrap();
        let arguments = json!({"docId": "spec", "offset": 30_000});
        assert_eq!((request.tool, Value::Object(request.arguments)), ("get_global_doc", arguments));
        let result = json!({"content": "part", "more": true, "next": "x", "nextOffset": 60_000});
        let result = result.as_object().cloned().unwrap();
        let read = json!(contents("nexus://documents/spec?offset=30000", result));
        let next = "nexus://documents/spec?offset=60000";
        assert_eq!(read["contents"][0]["text"], "part");
        assert_eq!(read["contents"][1]["text"], format!("There is more: read {next}"));
        assert_eq!(read["contents"][1]["uri"], next);

        let project = |at: usize| {
            let id = format!("web_{at:04}");
            let node = json!({
                "id": id, "name": "Web", "summary": "s".repeat(200),
                "lastActive": "2026-01-01T00:00:00.000Z",
            });
            (id, node)
        };
        let projects: Map<String, Value> = (0..400).map(project).collect();
        let result = json!({"mode": "list", "projects": projects});
        let mut page = Page::Projects(None);
        let mut seen = 0;
        while matches!(page, Page::Projects(_)) {
            let listed = page.list(result.as_object().cloned().unwrap()).unwrap();
            seen += listed.resources.len();
            page = Page::from_cursor(listed.next_cursor.as_deref()).unwrap();
        }
        assert_eq!((seen, page), (400, Page::Meetings(None)));
    }

    #[test]
    fn a_project_is_read_completely() {
        let Value::Object(result) = json!({"manifest": {"id": "web"}, "assets": []}) else {
            panic!("not an object")
        };
        let read = contents("nexus://projects/web", result.clone());
        let [ResourceContents::TextResourceContents { text, .. }] = read.contents.as_slice() else {
            panic!("{read:?}")
        };
        assert_eq!(serde_json::from_str::<Value>(text).unwrap(), Value::Object(result));
    }

    #[test]
    fn a_result_of_another_version_is_an_error() {
        let error = Page::Documents(None).list(Map::new()).unwrap_err();
        assert!(error.message.contains("of another version"), "{error:?}");
    }
}
