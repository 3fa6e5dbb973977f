//! Meetings: their members, their life cycle, and stances on drafts.
//!
//! The messages of a meeting are sent and read with the tools of the chat.

mod moderation;
mod seat;
mod stance;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use self::moderation::{
    Agenda, Briefing, Contribution, Delay, Invite, InviteInput, InviteOutput, Limit, Waiting,
};
pub use self::seat::{Seat, SeatStance};
pub use self::stance::{Opinion, Stance, StanceInput, StanceOutput};
use crate::chat::Identity;
use crate::conversations::Status;
use crate::limits;
use crate::marks::is_false;
use crate::schema::{KnownId, brief, listed_as, no_description};
use crate::text;
use crate::tool::{Hints, Tool, ToolSpec};
use crate::validate::Violation;

/// The tools of this family.
pub(crate) const TOOLS: &[fn() -> ToolSpec] = &[
    ToolSpec::of::<ListMeetings>,
    ToolSpec::of::<StartMeeting>,
    ToolSpec::of::<EndMeeting>,
    ToolSpec::of::<ArchiveMeeting>,
    ToolSpec::of::<ReopenMeeting>,
    ToolSpec::of::<JoinMeeting>,
    ToolSpec::of::<LeaveMeeting>,
    ToolSpec::of::<Stance>,
    ToolSpec::of::<Invite>,
];

/// The state of a meeting.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum MeetingStatus {
    /// The meeting is in progress.
    Active,
    /// The meeting has ended.
    Closed,
    /// The meeting has ended, and was archived.
    Archived,
}

/// A member's notification mode.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Mode {
    /// Messages of others wake the member or keep its turn from ending.
    #[default]
    Active,
    /// The member sees messages at its next prompt or tool call.
    Async,
}

/// A member's role in approving drafts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Approver {
    /// Consensus needs the member's endorsement.
    Required,
    /// The member may take a stance, but need not.
    Optional,
}

/// The reason why a meeting ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum EndReason {
    /// All required approvers endorsed the draft.
    Consensus,
    /// A caller ended the meeting with `end_meeting`, or it reached a limit.
    Manual,
}

/// The note of a stance on a proposal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Remark {
    /// The author's session id or instance id.
    pub id: String,
    /// The text.
    pub note: String,
}

/// The stances on a proposal.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Approvals {
    /// The required approvers.
    pub required: Vec<String>,
    /// Required approvers who have endorsed it.
    pub endorsed: Vec<String>,
    /// Required approvers who have not taken a stance.
    pub waiting: Vec<String>,
    /// All objections, with their reasons.
    pub objections: Vec<Remark>,
    /// The reservations of those who endorsed it nevertheless.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reservations: Vec<Remark>,
    /// The holder of the user's seat, who decides and is in none of the lists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seat: Option<SeatStance>,
    /// The reason why the proposal is not decided yet, and the next step.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undecided: Option<String>,
}

/// A meeting's current draft, with the stances on it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Proposal {
    /// The number of its message.
    pub message_id: u64,
    /// The author.
    pub author: String,
    /// The version of the list of required approvers, counted from 1.
    pub approvers_version: u64,
    /// The stances.
    #[serde(flatten)]
    pub approvals: Approvals,
}

/// A member of a meeting.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MeetingMember {
    /// The session id or instance id.
    pub id: String,
    /// The conversation's name; null for an instance.
    pub name: Option<String>,
    /// The conversation's title; null for an instance.
    pub title: Option<String>,
    /// The notification mode.
    pub mode: Mode,
    /// The member's role in approving drafts.
    pub approver: Approver,
    /// The conversation's status; null for an instance.
    pub status: Option<Status>,
    /// The time of joining (RFC 3339, UTC, milliseconds).
    pub joined_at: String,
    /// The number of times that the meeting woke the member or kept its turn from ending.
    pub wakes: u64,
    /// The time of the last wake-up; null if there was none.
    pub last_woken_at: Option<String>,
}

/// A meeting.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Meeting {
    /// The id of the meeting.
    pub id: String,
    /// The topic.
    pub topic: String,
    /// Its state.
    pub status: MeetingStatus,
    /// The caller that started the meeting.
    pub initiator: String,
    /// The start time (RFC 3339, UTC, milliseconds).
    pub start_time: String,
    /// The end time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub end_time: Option<String>,
    /// The authors of its messages.
    pub participants: Vec<String>,
    /// The current members.
    pub members: Vec<MeetingMember>,
    /// The number of messages.
    pub message_count: u64,
    /// The number of messages that are decisions.
    pub decision_count: u64,
    /// The number of times that the meeting woke members or kept their turns from ending.
    pub wakes: u64,
    /// The outcome, as given when the meeting was ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub summary: Option<String>,
    /// The reason why the meeting ended; null while it is active.
    pub end_reason: Option<EndReason>,
    /// The member that holds the user's seat.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seat: Option<String>,
    /// The current draft; null if there is none.
    pub proposal: Option<Proposal>,
    /// The question and the limits, if the meeting is moderated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agenda: Option<Agenda>,
    /// The members that it waits for.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub waiting_for: Vec<Waiting>,
}

/// Arguments of `list_meetings`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ListMeetingsInput {
    /// Only meetings in this state.
    #[schemars(transform = no_description)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<MeetingStatus>,
    /// The maximum number of meetings.
    #[serde(default = "limit_default")]
    #[schemars(transform = no_description, range(min = 1, max = limits::MEETINGS_MAX))]
    #[schemars(transform = brief)]
    pub limit: u32,
    /// Older than this one.
    #[schemars(transform = no_description, with = "Option<KnownId>")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before: Option<String>,
    /// Only this meeting.
    #[schemars(transform = no_description, with = "Option<KnownId>")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub meeting_id: Option<String>,
}

impl Default for ListMeetingsInput {
    fn default() -> Self {
        Self { status: None, limit: limit_default(), before: None, meeting_id: None }
    }
}

fn limit_default() -> u32 {
    limits::MEETINGS_DEFAULT
}

/// Result of `list_meetings`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ListMeetingsOutput {
    /// The number of listed meetings.
    pub count: u32,
    /// The active meeting that was last started or reopened; null if there is none.
    pub active_meeting_id: Option<String>,
    /// The meetings, newest first.
    pub meetings: Vec<Meeting>,
    /// True if there are older ones. Give the last id as `before` to get them.
    #[serde(default, skip_serializing_if = "is_false")]
    pub more: bool,
}

/// The tool `list_meetings`.
#[derive(Debug)]
pub struct ListMeetings;

impl Tool for ListMeetings {
    const NAME: &'static str = "list_meetings";
    const TITLE: &'static str = "List Meetings";
    const DESCRIPTION: &'static str = "Lists meetings, newest first.";
    const HINTS: Hints = Hints::READ_ONLY;
    const PUBLISHES_OUTPUT: bool = true;
    type Input = ListMeetingsInput;
    type Output = ListMeetingsOutput;
}

/// Arguments of `start_meeting`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StartMeetingInput {
    /// The topic, on one line.
    #[schemars(
        transform = no_description,
        transform = brief,
        length(min = 1, max = limits::TOPIC_CHARS_MAX)
    )]
    pub topic: String,
    /// Decide drafts for your user, if asked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seat: Option<Seat>,
    /// Invitees.
    #[schemars(length(max = limits::INVITEES_MAX), inner(length(max = limits::ID_CHARS_MAX)))]
    #[schemars(transform = brief)]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub with: Vec<String>,
    /// The question to decide.
    #[schemars(length(max = limits::QUESTION_CHARS_MAX))]
    #[schemars(transform = no_description, transform = brief)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub question: Option<String>,
    /// Default: 30m.
    #[schemars(length(max = limits::ID_CHARS_MAX), transform = brief)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub within: Option<String>,
}

impl StartMeetingInput {
    /// Returns whether the arguments ask for a moderated meeting.
    pub fn is_moderated(&self) -> bool {
        !self.with.is_empty() || self.question.is_some() || self.within.is_some()
    }
}

/// Result of `start_meeting`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StartMeetingOutput {
    /// Always true. A refusal is an error, not a result.
    pub ok: bool,
    /// The new meeting's id.
    pub meeting_id: String,
    /// The topic.
    pub topic: String,
    /// Always active.
    pub status: MeetingStatus,
    /// The caller's next step, if the meeting is moderated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_step: Option<String>,
}

/// The tool `start_meeting`.
#[derive(Debug)]
pub struct StartMeeting;

impl Tool for StartMeeting {
    const NAME: &'static str = "start_meeting";
    const TITLE: &'static str = "Start Meeting";
    const DESCRIPTION: &'static str = "Starts and joins a meeting, your default room.";
    const HINTS: Hints = Hints::ADDS;
    const PUBLISHES_OUTPUT: bool = false;
    type Input = StartMeetingInput;
    type Output = StartMeetingOutput;

    fn check(input: &StartMeetingInput) -> Result<(), Violation> {
        text::require_single_line("topic", &input.topic)
    }
}

/// Arguments of `end_meeting`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct EndMeetingInput {
    /// Default: your newest, else the newest.
    #[schemars(with = "Option<KnownId>")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub meeting_id: Option<String>,
    /// The outcome.
    #[schemars(transform = no_description, length(max = limits::SUMMARY_CHARS_MAX))]
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(transform = brief)]
    pub summary: Option<String>,
}

/// Result of `end_meeting`, `archive_meeting` and `reopen_meeting`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MeetingChangedOutput {
    /// Always true. A refusal is an error, not a result.
    pub ok: bool,
    /// The meeting.
    pub meeting_id: String,
    /// Its new state.
    pub status: MeetingStatus,
    /// The outcome, as given.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub summary: Option<String>,
}

/// The tool `end_meeting`.
#[derive(Debug)]
pub struct EndMeeting;

impl Tool for EndMeeting {
    const NAME: &'static str = "end_meeting";
    const TITLE: &'static str = "End Meeting";
    const DESCRIPTION: &'static str = "Ends a meeting undecided.";
    const HINTS: Hints = Hints::REPLACES_ONCE;
    const PUBLISHES_OUTPUT: bool = false;
    type Input = EndMeetingInput;
    type Output = MeetingChangedOutput;
}

/// Arguments of the tools that need only a meeting.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MeetingInput {
    /// The meeting.
    #[schemars(transform = no_description, with = "KnownId")]
    pub meeting_id: String,
}

/// The tool `archive_meeting`.
#[derive(Debug)]
pub struct ArchiveMeeting;

impl Tool for ArchiveMeeting {
    const NAME: &'static str = "archive_meeting";
    const TITLE: &'static str = "Archive Meeting";
    const DESCRIPTION: &'static str = "Archives an ended meeting.";
    const HINTS: Hints = Hints::REPLACES_ONCE;
    const PUBLISHES_OUTPUT: bool = false;
    type Input = MeetingInput;
    type Output = MeetingChangedOutput;
}

/// The tool `reopen_meeting`.
#[derive(Debug)]
pub struct ReopenMeeting;

impl Tool for ReopenMeeting {
    const NAME: &'static str = "reopen_meeting";
    const TITLE: &'static str = "Reopen Meeting";
    const DESCRIPTION: &'static str = "Reopens a meeting; drops its draft.";
    const HINTS: Hints = Hints::REPLACES;
    const PUBLISHES_OUTPUT: bool = false;
    type Input = MeetingInput;
    type Output = MeetingChangedOutput;
}

/// A named position in a meeting's messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Place {
    /// Before the first message.
    Beginning,
    /// After the newest message.
    Latest,
}

/// The position from which a member reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum Since {
    /// After the message with this number; 0 is the beginning.
    After(u64),
    /// A named place.
    Place(Place),
}

/// Arguments of `join_meeting`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct JoinMeetingInput {
    /// The meeting.
    #[schemars(transform = no_description, with = "KnownId")]
    pub meeting_id: String,
    /// async: messages never wake you.
    #[serde(default)]
    pub mode: Mode,
    /// Default: required if active, else optional.
    #[schemars(transform = listed_as("Default: required if active."))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub approver: Option<Approver>,
    /// Start after this message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Since>,
    /// Decide drafts for your user, if asked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seat: Option<Seat>,
}

impl JoinMeetingInput {
    /// Returns whether drafts need the caller's endorsement.
    pub fn approver(&self) -> Approver {
        self.approver.unwrap_or(match self.mode {
            Mode::Active => Approver::Required,
            Mode::Async => Approver::Optional,
        })
    }
}

/// The way in which a member is notified of new messages in a meeting.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Delivery {
    /// Messages wake the member or keep its turn from ending.
    Wake,
    /// The member is notified at its next prompt or tool call.
    NextHook,
    /// The member cannot be notified, and has to poll.
    Unavailable,
}

/// Result of `join_meeting`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct JoinMeetingOutput {
    /// Always true. A refusal is an error, not a result.
    pub ok: bool,
    /// The meeting.
    pub meeting_id: String,
    /// The caller's notification mode.
    pub mode: Mode,
    /// The caller's role in approving drafts.
    pub approver: Approver,
    /// The way in which the caller was identified.
    pub identity: Identity,
    /// The way in which the caller is notified of new messages.
    pub delivery: Delivery,
    /// If this change completed the endorsements of the draft: the number of the message that
    /// records the decision.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub decision_id: Option<u64>,
    /// The reason why the caller's endorsement does not count, and the fix.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uncounted: Option<String>,
    /// The state of the discussion. It is missing if this machine is behind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub meeting: Option<Briefing>,
}

/// The tool `join_meeting`.
#[derive(Debug)]
pub struct JoinMeeting;

impl Tool for JoinMeeting {
    const NAME: &'static str = "join_meeting";
    const TITLE: &'static str = "Join Meeting";
    const DESCRIPTION: &'static str = "Joins a meeting or sets your role.";
    const HINTS: Hints = Hints::ADDS_ONCE;
    const PUBLISHES_OUTPUT: bool = false;
    type Input = JoinMeetingInput;
    type Output = JoinMeetingOutput;
}

/// Result of `leave_meeting`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LeaveMeetingOutput {
    /// Always true. A refusal is an error, not a result.
    pub ok: bool,
    /// The meeting.
    pub meeting_id: String,
}

/// The tool `leave_meeting`.
#[derive(Debug)]
pub struct LeaveMeeting;

impl Tool for LeaveMeeting {
    const NAME: &'static str = "leave_meeting";
    const TITLE: &'static str = "Leave Meeting";
    const DESCRIPTION: &'static str = "Leaves a meeting. Drafts stop waiting for you.";
    const HINTS: Hints = Hints::REPLACES;
    const PUBLISHES_OUTPUT: bool = false;
    type Input = MeetingInput;
    type Output = LeaveMeetingOutput;
}
