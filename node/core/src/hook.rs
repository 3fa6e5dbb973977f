//! Parses the hook events of clients, and records their effect on presence.
//!
//! Nothing here blocks: reports for the log are queued in [`Presence`], and `Delivery` finds new
//! messages in the local state.
//!
//! # The path of a hook event
//!
//! 1. The client runs `nexus-hook` or the equivalent `nexus hook` (`adapter/src/hook.rs`), which
//!    reads the event and posts it to the node.
//! 2. `POST /api/hook` (`node/http/src/hook.rs`) applies the hooks' own rate limit and calls
//!    [`parse`]. [`handle`] binds the tool use (`Presence::bind`), asks `Delivery::react`
//!    (`node/tools/src/messaging/delivery.rs`) for the response, and queues a report with
//!    `Presence::record_event`.
//! 3. `react` loads the unannounced messages (`delivery/news.rs`), marks them as announced
//!    (`delivery/state.rs`) and formats them (`delivery/text.rs`). The hook prints the text. At the
//!    end of a turn, the response either continues the turn or tells the hook to wait.
//! 4. A waiter long-polls `POST /api/wait` (`delivery/waits.rs`). `Delivery::run` wakes it whenever
//!    an applied entry may concern it, and it then reads the state again.
//! 5. The `presence` job (`presence/write.rs`) saves pending reports in `local/`, registers unknown
//!    conversations, and proposes the reports that change the state as one entry. It writes at most
//!    once a second.
//! 6. `raft/domain/src/conversation/conversations/reports.rs` applies a report: it sets the status
//!    and title, moves the inbox marks, and records ended turns for the agents that wait for them.
//! 7. Every 30 seconds, `expire_silent` marks conversations as offline after 30 minutes of silence,
//!    unless they have a waiter (`presence/liveness.rs`).
//!
//! The tool call itself may arrive over any transport, with `caller` in its body or in `_meta`.
//! `caller::resolve` looks up its conversation with `Presence::conversation_of`. An unbound call
//! belongs to its instance. If that instance had a conversation in the last 30 minutes, the call is
//! `CallerState::LostSession`, which tools that depend on the caller refuse.

use nexus_contract::agents::AgentKind;
use nexus_contract::approvals::QUESTION_TOOL;
use nexus_contract::hook::{
    HookAnswer, HookCall, HookInput, INTERRUPT, POST_TOOL_BATCH, POST_TOOL_USE,
    POST_TOOL_USE_FAILURE, PRE_TOOL_USE, SESSION_END, SESSION_START, STOP, STOP_FAILURE,
    USER_PROMPT_SUBMIT,
};
use nexus_contract::{ApiError, ErrorCode, ids};
use nexus_domain::command::{Client, Status};
use nexus_domain::limits;
use nexus_vendors::hooks::{HookInfo, IdentitySource};

use crate::caller;
use crate::presence::{Activity, HookEvent, Presence};

/// The prefix of tools that are not built into the client.
const MCP_PREFIX: &str = "mcp__";
/// The `source` of a start event after a compaction, which does not end the turn.
const COMPACT: &str = "compact";
/// The `source` values of a start event that restores earlier history.
const RESUME_SOURCES: [&str; 2] = ["resume", "fork"];

/// The `reason` values of an end event after which the same process starts another session.
const SWITCH_REASONS: [&str; 2] = ["clear", "resume"];

/// The kind of an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// The conversation starts, is resumed, or was compacted.
    Start,
    /// A prompt was sent.
    Prompt,
    /// A tool is about to run.
    BeforeTool,
    /// A tool has run.
    AfterTool,
    /// A batch of parallel tool calls has finished, successfully or not.
    AfterTools,
    /// The turn is about to end.
    Stop,
    /// The turn was ended by the user or by an error.
    Interrupted,
    /// The conversation ends.
    End,
    /// An event that this version does not know.
    Other,
}

/// A validated hook event.
#[derive(Debug)]
pub struct ParsedHook {
    /// The conversation's id.
    pub id: String,
    hooks: &'static HookInfo,
    kind: Kind,
    /// The event's name, as this version writes it.
    name: &'static str,
    input: HookInput,
}

impl ParsedHook {
    /// Returns the event's name from a fixed set, never text from the caller.
    pub fn name(&self) -> &'static str {
        self.name
    }

    /// Returns the kind of the event.
    pub fn kind(&self) -> Kind {
        self.kind
    }

    /// Returns the hook capabilities of the conversation's agent.
    pub fn hooks(&self) -> &'static HookInfo {
        self.hooks
    }

    /// Returns the conversation's agent.
    pub fn agent(&self) -> AgentKind {
        self.hooks.agent
    }

    /// Returns the log's name for that agent.
    pub fn client(&self) -> Client {
        crate::clients::log_client(self.agent())
    }

    /// Returns the conversation's working directory.
    pub fn cwd(&self) -> Option<&str> {
        self.input.cwd.as_deref()
    }

    /// Returns the process that runs the conversation.
    pub fn process(&self) -> Option<&str> {
        self.input.process.as_deref()
    }

    /// Returns the client's own session id.
    pub fn session(&self) -> &str {
        &self.input.session_id
    }

    /// Returns whether the event is about this tool use. The input hash is ignored for a question:
    /// the answers are added to its input, and only one is open at a time.
    pub fn is_use_of(&self, tool: &str, input_hash: &str) -> bool {
        self.input.tool_name.as_deref() == Some(tool)
            && (tool == QUESTION_TOOL
                || self.input.tool_input_hash.as_deref().is_none_or(|hash| hash == input_hash))
    }

    /// Returns the path of the file in which the client records its status.
    pub fn status_file(&self) -> Option<&str> {
        self.input.status_file.as_deref()
    }

    /// Returns whether the prompt was generated automatically, if the hook can tell.
    pub fn automatic(&self) -> Option<bool> {
        self.input.automatic
    }

    /// Returns whether the client runs unattended, and so must be allowed to exit.
    pub fn is_unattended(&self) -> bool {
        self.input.unattended == Some(true)
    }

    /// Returns whether a user is at the agent's terminal; `None` if the event does not say.
    fn is_attended(&self) -> Option<bool> {
        let says = matches!(self.kind, Kind::Start | Kind::Prompt | Kind::Stop);
        (says && !self.is_from_subagent()).then(|| !self.is_unattended())
    }

    /// Returns whether the event comes from a subagent, which says nothing about the status of the
    /// conversation itself.
    pub fn is_from_subagent(&self) -> bool {
        self.input.agent_id.is_some()
    }

    /// Returns the subagent from which the event comes.
    pub fn subagent(&self) -> Option<&str> {
        self.input.agent_id.as_ref()?.as_str()
    }

    /// Returns the id of the tool use that the event is about.
    pub fn tool_use(&self) -> Option<&str> {
        self.input.tool_use_id.as_deref()
    }

    /// Returns whether the event reports that a tool has failed.
    pub fn is_failure(&self) -> bool {
        self.name == POST_TOOL_USE_FAILURE
    }

    /// Returns whether the conversation was resumed or forked with its history.
    pub fn is_resumed(&self) -> bool {
        self.input.source.as_deref().is_some_and(|source| RESUME_SOURCES.contains(&source))
    }

    /// Returns whether the model gets the answer to this start event.
    pub fn shows_start_context(&self) -> bool {
        let source = self.input.source.as_deref().unwrap_or_default();
        nexus_vendors::hooks_of(self.agent()).is_none_or(|hooks| hooks.shows_start_context(source))
    }

    /// Returns whether the conversation ends the one that its process had before. A run may keep
    /// several sessions in one process.
    pub fn replaces_previous_session(&self) -> bool {
        let cause = self.input.source.as_deref().or(self.input.reason.as_deref());
        let switches = nexus_vendors::hooks_of(self.agent())
            .is_some_and(|hooks| hooks.switches_session(cause.unwrap_or_default()));
        !self.is_unattended()
            && (switches || crate::clients::has_one_session_per_process(self.agent()))
    }

    /// Returns whether the event ends a session whose process is about to start another one.
    fn announces_successor(&self, presence: &Presence) -> bool {
        let reason = self.input.reason.as_deref().unwrap_or_default();
        let current = || presence.conversation_of_process(self.process()?);
        self.kind == Kind::End
            && SWITCH_REASONS.contains(&reason)
            && self.replaces_previous_session()
            && current().is_some_and(|current| current == self.id)
    }

    /// Returns the activity that the event implies, or `None` for an unknown event.
    fn activity(&self) -> Option<Activity> {
        match self.kind {
            // An unknown event may arrive after the end, so it does not count as activity.
            Kind::Other => None,
            Kind::End if !self.is_from_subagent() => Some(Activity::Ended),
            _ if self.is_from_subagent() => Some(Activity::Seen),
            Kind::Start if self.starts_run() => Some(Activity::Status(Status::Idle)),
            // The conversation was compacted, perhaps in the middle of a turn.
            Kind::Start | Kind::End => Some(Activity::Seen),
            Kind::Prompt | Kind::BeforeTool | Kind::AfterTool | Kind::AfterTools => {
                Some(Activity::Status(Status::Working))
            }
            Kind::Stop | Kind::Interrupted => Some(Activity::Status(Status::Idle)),
        }
    }

    /// Returns the conversation id of the earlier session that this one continues.
    fn continued_conversation(&self) -> Option<String> {
        let earlier = self.input.continued_session.as_deref()?;
        if !self.starts_run() {
            return None;
        }
        caller::conversation_id("input.continued_session", self.agent(), earlier).ok()
    }

    /// Returns whether the client starts or resumes the conversation.
    pub fn starts_run(&self) -> bool {
        self.kind == Kind::Start && self.input.source.as_deref() != Some(COMPACT)
    }

    /// Returns the use of a tool to bind to the conversation, if any. Calls of built-in tools never
    /// reach a node, and some agents name their conversation in each call.
    fn tool_use_to_bind(&self) -> Option<&str> {
        let is_mcp =
            self.input.tool_name.as_deref().is_none_or(|name| name.starts_with(MCP_PREFIX));
        let binds = self.kind == Kind::BeforeTool && self.hooks.identity == IdentitySource::ToolUse;
        if binds && is_mcp { self.input.tool_use_id.as_deref() } else { None }
    }

    /// Returns the process whose next call belongs to the conversation, if calls name nothing else.
    /// The node may have missed the start and the prompt.
    fn process_to_bind(&self) -> Option<&str> {
        let binds = self.kind == Kind::BeforeTool && !self.is_from_subagent();
        if binds && self.hooks.identity == IdentitySource::ParentProcess {
            self.process()
        } else {
            None
        }
    }
}

/// Parses and checks an event.
///
/// # Errors
/// If a field is invalid. The error names the field.
pub fn parse(call: &HookCall) -> Result<ParsedHook, ApiError> {
    let HookCall { client, input } = call;
    let bad = |what: nexus_contract::Violation| {
        let text = format!("body is invalid: {what}");
        ApiError::new(ErrorCode::BadRequest, text)
    };
    let hooks = hook_info(*client)?;
    let id =
        caller::conversation_id("input.session_id", *client, &input.session_id).map_err(bad)?;
    if let Some(tool_use) = &input.tool_use_id {
        ids::check_request("input.tool_use_id", tool_use).map_err(bad)?;
    }
    let (kind, name) = kind(&input.hook_event_name);
    Ok(ParsedHook { id, hooks, kind, name, input: input.clone() })
}

fn kind(name: &str) -> (Kind, &'static str) {
    let known = [
        (Kind::Start, SESSION_START),
        (Kind::Prompt, USER_PROMPT_SUBMIT),
        (Kind::BeforeTool, PRE_TOOL_USE),
        (Kind::AfterTool, POST_TOOL_USE),
        (Kind::AfterTool, POST_TOOL_USE_FAILURE),
        (Kind::AfterTools, POST_TOOL_BATCH),
        (Kind::Stop, STOP),
        (Kind::Interrupted, STOP_FAILURE),
        (Kind::Interrupted, INTERRUPT),
        (Kind::End, SESSION_END),
    ];
    known.into_iter().find(|(_, known)| *known == name).unwrap_or((Kind::Other, "other"))
}

/// Returns an agent's hook capabilities.
///
/// # Errors
/// If the agent has no hooks.
pub fn hook_info(agent: AgentKind) -> Result<&'static HookInfo, ApiError> {
    nexus_vendors::hooks_of(agent).map(|hooks| hooks.info()).ok_or_else(|| {
        let ids: Vec<_> = nexus_vendors::all_hooks().map(|hooks| hooks.info().agent.id()).collect();
        let ids = ids.join(", ");
        let text = format!("body is invalid: client: {agent} has no hooks; give one of {ids}");
        ApiError::new(ErrorCode::BadRequest, text)
    })
}

/// Records an event, and returns the answer for the hook. `react` returns that answer, and the
/// agent's status if the answer changes it.
pub fn handle(
    presence: &Presence,
    mut event: ParsedHook,
    react: impl FnOnce(&ParsedHook) -> (HookAnswer, Option<Status>),
) -> HookAnswer {
    // Map the session first, because everything below uses the conversation's id.
    if let Some(earlier) = event.continued_conversation() {
        presence.continue_session(&event.id, &earlier);
    }
    event.id = presence.conversation_of_session(&event.id);

    // The next start event ends this session. If it ended now, the agents that wait for its answer
    // would be told that it has stopped.
    if event.announces_successor(presence) {
        return HookAnswer::default();
    }
    let Some(activity) = event.activity() else {
        tracing::debug!("hook for an unknown event");
        return HookAnswer::default();
    };

    if let Some(tool_use) = event.tool_use_to_bind() {
        presence.bind(tool_use, event.process(), &event.id);
    }
    if let Some(process) = event.process_to_bind() {
        presence.note_process(process, &event.id);
    }
    if event.kind == Kind::AfterTool
        && let Some(tool_use) = &event.input.tool_use_id
    {
        presence.finish_use(tool_use, event.process());
    }

    // React before recording the event: the answer may continue a turn, which changes the status.
    let (answer, status) = react(&event);
    let activity = status.map_or(activity, Activity::Status);
    let starts_run = event.starts_run();
    let client = event.client();
    if let Some(is_attended) = event.is_attended() {
        presence.record_attendance(&event.id, is_attended);
    }

    let ParsedHook { id, input, .. } = event;
    let cwd = caller::displayable_cwd(input.cwd);
    let title = input.title.as_deref().map(title).unwrap_or_default();
    presence.record_event(HookEvent { id, client, cwd, title, activity, starts_run });
    answer
}

/// Returns the first non-blank line of a title, truncated and without control characters.
fn title(given: &str) -> String {
    let line = given.lines().map(str::trim).find(|line| !line.is_empty()).unwrap_or_default();
    line.chars().filter(|letter| !letter.is_control()).take(limits::TITLE_CHARS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(client: AgentKind, name: &str, change: impl Fn(&mut HookInput)) -> ParsedHook {
        let mut input = HookInput {
            hook_event_name: name.to_owned(),
            session_id: "s-1".to_owned(),
            tool_use_id: Some("toolu_1".to_owned()),
            ..HookInput::default()
        };
        change(&mut input);
        parse(&HookCall { client, input }).unwrap()
    }

    fn claude(name: &str, source: Option<&str>) -> ParsedHook {
        read(AgentKind::Claude, name, |input| input.source = source.map(str::to_owned))
    }

    #[test]
    fn events_map_to_activities() {
        let idle = Activity::Status(Status::Idle);
        let working = Activity::Status(Status::Working);
        for (name, source, activity, starts) in [
            (SESSION_START, None, Some(idle), true),
            (SESSION_START, Some("startup"), Some(idle), true),
            (SESSION_START, Some("resume"), Some(idle), true),
            (SESSION_START, Some("clear"), Some(idle), true),
            (SESSION_START, Some(COMPACT), Some(Activity::Seen), false),
            (USER_PROMPT_SUBMIT, None, Some(working), false),
            (PRE_TOOL_USE, None, Some(working), false),
            (POST_TOOL_USE, None, Some(working), false),
            (POST_TOOL_BATCH, None, Some(working), false),
            (STOP, None, Some(idle), false),
            (SESSION_END, None, Some(Activity::Ended), false),
            ("SubagentStop", None, None, false),
        ] {
            let event = claude(name, source);
            assert_eq!(
                (event.activity(), event.starts_run()),
                (activity, starts),
                "{name} {source:?}"
            );
            let kind = if name == "SubagentStop" { "other" } else { name };
            assert_eq!((event.name(), event.id.as_str()), (kind, "claude:s-1"));
        }
    }

    #[test]
    fn only_mcp_tool_uses_are_bound() {
        let named = |client, event: &str, name: Option<&str>| {
            let name = name.map(str::to_owned);
            read(client, event, |input| input.tool_name.clone_from(&name))
        };
        let claude = AgentKind::Claude;
        let codex = AgentKind::Codex;
        for (client, event, name, binds) in [
            (claude, PRE_TOOL_USE, None, true),
            (claude, PRE_TOOL_USE, Some("mcp__n2n-nexus__send"), true),
            // The user may give the server any name.
            (claude, PRE_TOOL_USE, Some("mcp__team__send"), true),
            (claude, PRE_TOOL_USE, Some("Bash"), false),
            (claude, POST_TOOL_USE, Some("mcp__n2n-nexus__send"), false),
            (codex, PRE_TOOL_USE, Some("mcp__n2n-nexus__send"), false),
        ] {
            let bound = named(client, event, name);
            assert_eq!(bound.tool_use_to_bind(), binds.then_some("toolu_1"), "{event} {name:?}");
        }
    }

    #[test]
    fn an_agent_without_hooks_is_refused() {
        let call = HookCall { client: AgentKind::Cursor, input: HookInput::default() };
        let error = parse(&call).unwrap_err();
        assert_eq!(error.code, ErrorCode::BadRequest);
        assert!(error.to_string().contains("Cursor has no hooks; give one of claude, codex"));
    }

    #[test]
    fn title_is_the_first_non_blank_line() {
        assert_eq!(title("\n  Fix\u{7} the ü \nand more"), "Fix the ü");
        assert_eq!(title(" \n "), "");
        assert_eq!(title(&"ü".repeat(99)).chars().count(), limits::TITLE_CHARS_MAX);
    }

    #[test]
    fn invalid_id_error_names_the_field() {
        for (session_id, tool_use_id, starts) in [
            ("", "t", "body is invalid: input.session_id: is empty; give 1 to 200"),
            ("a/b", "t", "body is invalid: input.session_id: contains '/'; give"),
            ("s", "", "body is invalid: input.tool_use_id: is empty; give 1 to 200 bytes"),
            ("s", "a\nb", "body is invalid: input.tool_use_id: contains "),
            (&"x".repeat(194), "t", "body is invalid: input.session_id: has 201 bytes; give"),
        ] {
            let input = HookInput {
                hook_event_name: STOP.to_owned(),
                session_id: session_id.to_owned(),
                tool_use_id: Some(tool_use_id.to_owned()),
                ..HookInput::default()
            };
            let error = parse(&HookCall { client: AgentKind::Claude, input }).unwrap_err();
            assert_eq!(error.code, ErrorCode::BadRequest);
            assert!(error.to_string().starts_with(starts), "{error}");
        }
    }
}
