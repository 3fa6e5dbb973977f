//! The tables of meetings.

use alloc::string::String;

use crate::conversation::meetings::{Meeting, Member, Stance, Totals};
use crate::kernel::tables::{Table, TableId};

/// Meetings by id.
pub(crate) const MEETINGS: Table<String, Meeting> = Table::new(TableId::Meetings);
/// Meetings in the order in which they were started.
pub(crate) const MEETINGS_STARTED: Table<u64, String> = Table::new(TableId::MeetingsStarted);
/// Meetings by phase, in the order in which they were started.
pub(crate) const MEETINGS_IN_PHASE: Table<(u8, u64), String> = Table::new(TableId::MeetingsInPhase);
/// Active meetings in the order in which they were started or reopened.
pub(crate) const MEETINGS_ACTIVE: Table<u64, String> = Table::new(TableId::MeetingsActive);
/// Counters of meetings, one row.
pub(crate) const MEETING_TOTALS: Table<(), Totals> = Table::new(TableId::MeetingTotals);
/// Members: meeting, conversation or instance.
pub(crate) const MEETING_MEMBERS: Table<(String, String), Member> =
    Table::new(TableId::MeetingMembers);
/// Speakers: meeting, conversation or instance.
pub(crate) const MEETING_SPEAKERS: Table<(String, String), ()> =
    Table::new(TableId::MeetingSpeakers);
/// Stances: meeting, number of the proposal, conversation or instance.
pub(crate) const STANCES: Table<(String, u64, String), Stance> = Table::new(TableId::Stances);
/// The meetings that may have news for a conversation: conversation, meeting.
pub(crate) const NEWS_INDEX: Table<(String, String), ()> = Table::new(TableId::NewsIndex);
/// The tick of the last message of a meeting that waits for stances.
pub(crate) const MEETING_ACTIVITY: Table<String, u64> = Table::new(TableId::MeetingActivity);
/// The number of readers that each meeting has had.
pub(crate) const MEETING_READERS: Table<String, u64> = Table::new(TableId::MeetingReaders);
/// The active meetings of each member: the member, the meeting's key in [`MEETINGS_ACTIVE`].
pub(crate) const JOINED_MEETINGS: Table<(String, u64), String> =
    Table::new(TableId::JoinedMeetings);
