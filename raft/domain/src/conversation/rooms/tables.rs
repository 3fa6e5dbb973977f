//! The tables of rooms.

use alloc::string::String;

use crate::conversation::chat::tables::RoomKey;
use crate::conversation::rooms::gates::{Round, SpeakerState};
use crate::kernel::tables::{Table, TableId};

/// The agents' activity in each room since a person last posted.
pub(crate) const ROUNDS: Table<RoomKey, Round> = Table::new(TableId::Rounds);
/// The rate-limit state of each speaker: room, speaker.
pub(crate) const SPEAKER_STATES: Table<(RoomKey, String), SpeakerState> =
    Table::new(TableId::SpeakerStates);
