//! The user's seat: the one member of a meeting that decides its drafts.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Opinion;

/// A seat that a member can take.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Seat {
    /// The user's seat.
    User,
}

/// The stance of the user's seat on a proposal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SeatStance {
    /// The holder's id.
    pub id: String,
    /// The stance; null if there is none.
    pub stance: Option<Opinion>,
    /// The reason, or the reservation; null if there is none.
    pub note: Option<String>,
}
