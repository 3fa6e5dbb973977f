//! Hooks: what each event of a client says about its conversation, and what it is answered.
//!
//! Nothing here waits: reports for the log are queued in [`Presence`], and `Delivery` works out
//! from the local state what is new.
//!
//! # The way of a hook
//!
//! 1. The client runs `nexus-hook` or `nexus hook`, which are the same
//!    (`adapter/src/hook/program.rs`, without runtime or log) → `adapter/src/hook.rs`
//!    `Hook::event`: reads the event and what the client says elsewhere (`hook/event.rs`), and
//!    posts both (`hook/http.rs`).
//! 2. `POST /api/hook` → `node/http/src/hook.rs` `receive`: body, bucket (hooks have their own), and
//!    `node/core/src/hook.rs` `parse`, which reads whose event it is. `handle` there binds a use of a
//!    tool (`Presence::bind`), asks `node/tools/src/messaging/delivery.rs` `Delivery::react` what the event leads
//!    to, and passes it to `node/core/src/presence.rs` `record_event`, which queues the report
//!    (`presence/queue.rs`). Nothing waits.
//! 3. `react` works out what is new (`delivery/news.rs` `News::load`, from the state beyond what
//!    was told), notes it as told (`delivery/marks.rs`) and writes the text (`delivery/text.rs`).
//!    The hook prints it. At the end of a turn it is either the reason why the turn goes on, or the
//!    answer says what to wait for.
//! 4. A waiting program asks `POST /api/wait` (`adapter/src/hook/wait.rs`) → `delivery/waits.rs`
//!    `wait`, which holds the request until there is something to tell. `Delivery::run` wakes it:
//!    on every hint of applied entries that may concern it, it looks at the state again.
//! 5. The job `presence` (`presence/write.rs` `run`) wakes up. `save_loop` saves the file in
//!    `local/`. `write_loop` compares what is waiting with the state (`write`, `step`): there is
//!    nothing to say, the conversation is not known here (`register`), or there is a `Report`. All
//!    reports go into one proposal of the node. Then each of the two pauses for a second.
//! 6. `raft/domain/src/conversations/reports.rs` `report` sets status and title, moves marks of the
//!    inbox, and notes whose turn ended (`turns.rs`); due entries then tell whoever waited for
//!    that.
//! 7. Every half minute, `expire_silent` marks those as offline that were silent for 30 minutes,
//!    unless a program waits for their news (`presence/liveness.rs`).
//!
//! The call whose use of a tool was bound may come by any way, with `caller` in its body or `_meta`
//! next to it. `node/core/src/caller.rs` `resolve` asks `Presence::conversation_of` whose it is. If it is
//! bound to nobody, it is its instance's; but if that instance had a conversation within the last
//! 30 minutes, it is `CallerState::LostSession`, and is refused where it matters who calls.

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
use nexus_vendors::hooks::HookInfo;

use crate::caller;
use crate::presence::{Activity, HookEvent, Presence};

/// The prefix of tools that are not built into the client.
const MCP_PREFIX: &str = "mcp__";
/// The source of a start that is only a compaction: the turn goes on.
const COMPACT: &str = "compact";
/// The sources of a start that brings back what was said before.
const CONTINUES: [&str; 2] = ["resume", "fork"];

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
    /// All tools have run that were used at once, whether they failed or not.
    AfterTools,
    /// The turn is about to end.
    Stop,
    /// The turn has ended otherwise: by its user, or by an error.
    Interrupted,
    /// The conversation ends.
    End,
    /// An event that this version does not know.
    Other,
}

/// An event of a conversation, checked.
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
    /// Returns the event's name: never one that a caller made up.
    pub fn name(&self) -> &'static str {
        self.name
    }

    /// Returns the kind of the event.
    pub fn kind(&self) -> Kind {
        self.kind
    }

    /// Returns the facts about the hooks of the conversation's agent.
    pub fn hooks(&self) -> &'static HookInfo {
        self.hooks
    }

    /// Returns the conversation's agent.
    pub fn agent(&self) -> AgentKind {
        self.hooks.agent
    }

    /// Returns the log's name for that agent.
    pub fn client(&self) -> Client {
        caller::log_client(self.agent())
    }

    /// Returns the conversation's working directory.
    pub fn cwd(&self) -> Option<&str> {
        self.input.cwd.as_deref()
    }

    /// Returns the process that runs the conversation.
    pub fn process(&self) -> Option<&str> {
        self.input.process.as_deref()
    }

    /// Returns the program's own id for the conversation.
    pub fn session(&self) -> &str {
        &self.input.session_id
    }

    /// Returns whether it is about this use of a tool. The answers to a question are part of its
    /// input afterwards; but there is only one at a time.
    pub fn is_use_of(&self, tool: &str, input_hash: &str) -> bool {
        self.input.tool_name.as_deref() == Some(tool)
            && (tool == QUESTION_TOOL
                || self.input.tool_input_hash.as_deref().is_none_or(|hash| hash == input_hash))
    }

    /// Returns the file in which the program says what it is doing.
    pub fn status_file(&self) -> Option<&str> {
        self.input.status_file.as_deref()
    }

    /// Returns whether a program wrote the prompt, if the hook can tell.
    pub fn automatic(&self) -> Option<bool> {
        self.input.automatic
    }

    /// Returns whether nobody sits in front of the client, which must then be able to end.
    pub fn is_unattended(&self) -> bool {
        self.input.unattended == Some(true)
    }

    /// Returns whether the event happened in an agent that it started itself: the conversation
    /// itself may do something else.
    pub fn is_of_inner_agent(&self) -> bool {
        self.input.agent_id.is_some()
    }

    /// Returns whether the conversation's model has read what was said before.
    pub fn continues(&self) -> bool {
        self.input.source.as_deref().is_some_and(|source| CONTINUES.contains(&source))
    }

    /// Returns what the event says about the conversation's activity, if this version knows the
    /// event.
    fn activity(&self) -> Option<Activity> {
        match self.kind {
            // It may come after the end, so it is not even a sign of life.
            Kind::Other => None,
            Kind::End if !self.is_of_inner_agent() => Some(Activity::Ended),
            _ if self.is_of_inner_agent() => Some(Activity::Seen),
            Kind::Start if self.starts_run() => Some(Activity::Status(Status::Idle)),
            // The conversation was compacted, perhaps in the middle of a turn.
            Kind::Start | Kind::End => Some(Activity::Seen),
            Kind::Prompt | Kind::BeforeTool | Kind::AfterTool | Kind::AfterTools => {
                Some(Activity::Status(Status::Working))
            }
            Kind::Stop | Kind::Interrupted => Some(Activity::Status(Status::Idle)),
        }
    }

    /// Returns the conversation that goes on in this one, by the id of the session that had it.
    fn continued_conversation(&self) -> Option<String> {
        let earlier = self.input.continued_session.as_deref().filter(|_| self.starts_run())?;
        caller::conversation_id("input.continued_session", self.agent(), earlier).ok()
    }

    /// Returns whether a client starts to run the conversation, for the first time or again.
    pub fn starts_run(&self) -> bool {
        self.kind == Kind::Start && self.input.source.as_deref() != Some(COMPACT)
    }

    /// Returns the use of a tool to bind to the conversation, if any. Calls of built-in tools never
    /// reach a node, and some agents name their conversation in each call.
    fn tool_use_to_bind(&self) -> Option<&str> {
        let is_mcp =
            self.input.tool_name.as_deref().is_none_or(|name| name.starts_with(MCP_PREFIX));
        let binds = self.kind == Kind::BeforeTool && !self.hooks.names_session_in_calls && is_mcp;
        self.input.tool_use_id.as_deref().filter(|_| binds)
    }
}

/// Parses and checks an event.
///
/// # Errors
/// Names the invalid field, and what would be right.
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

/// Returns the facts about an agent's hooks.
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
    if let Some(earlier) = event.continued_conversation() {
        presence.go_on(&event.id, &earlier);
    }
    event.id = presence.speaks_for(&event.id);
    let Some(activity) = event.activity() else {
        tracing::debug!("hook for an unknown event");
        return HookAnswer::default();
    };
    if let Some(tool_use) = event.tool_use_to_bind() {
        presence.bind(tool_use, event.process(), &event.id);
    }
    if event.kind == Kind::AfterTool
        && let Some(tool_use) = &event.input.tool_use_id
    {
        presence.finish_use(tool_use, event.process());
    }
    let (answer, status) = react(&event);
    let activity = status.map_or(activity, Activity::Status);
    let starts_run = event.starts_run();
    let client = event.client();
    let ParsedHook { id, input, .. } = event;
    let cwd = caller::displayable_cwd(input.cwd);
    let title = input.title.as_deref().map(title).unwrap_or_default();
    presence.record_event(HookEvent { id, client, cwd, title, activity, starts_run });
    answer
}

/// Returns the first line of a title that is not blank.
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
    fn events_say_what_their_conversation_does() {
        let (idle, working) = (Activity::Status(Status::Idle), Activity::Status(Status::Working));
        for (name, source, word, begins) in [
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
            assert_eq!((event.activity(), event.starts_run()), (word, begins), "{name} {source:?}");
            let kind = if name == "SubagentStop" { "other" } else { name };
            assert_eq!((event.name(), event.id.as_str()), (kind, "claude:s-1"));
        }
    }

    #[test]
    fn only_a_call_that_may_come_here_is_bound() {
        let named = |client, event: &str, name: Option<&str>| {
            let name = name.map(str::to_owned);
            read(client, event, |input| input.tool_name.clone_from(&name))
        };
        let (claude, codex) = (AgentKind::Claude, AgentKind::Codex);
        for (client, event, name, binds) in [
            (claude, PRE_TOOL_USE, None, true),
            (claude, PRE_TOOL_USE, Some("mcp__n2n-nexus__send"), true),
            // Whatever name its user gave the server.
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
    fn a_title_is_the_first_line_that_says_something() {
        assert_eq!(title("\n  Mend\u{7} the ü \nand more"), "Mend the ü");
        assert_eq!(title(" \n "), "");
        assert_eq!(title(&"ü".repeat(99)).chars().count(), limits::TITLE_CHARS_MAX);
    }

    #[test]
    fn what_names_nobody_is_refused_by_field() {
        for (session_id, tool_use_id, begins) in [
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
            assert!(error.to_string().starts_with(begins), "{error}");
        }
    }
}
