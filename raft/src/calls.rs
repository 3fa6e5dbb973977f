//! Writes and reads on behalf of callers, routed to the leader.
//!
//! In reading order: `propose` and `request_ids`, `forward` (from a follower to the leader),
//! `suspend` (abandoning old writes), `removal` and `sealed_mail` (writes that the leader checks
//! first), `handover` and `leadership` (moving the vote and the lead away from a machine that
//! leaves), `read`, `read_index` (the leader's part of a read), `reach` (finding and calling the
//! leader), `outage` (explaining a lost quorum), `catching_up`, `status` and `link_status`.
//! `questions` and `streams` carry the application's own calls between members.

pub(crate) mod catching_up;
pub(crate) mod forward;
mod handover;
mod leadership;
mod link_status;
pub(crate) mod outage;
pub(crate) mod propose;
pub(crate) mod questions;
pub(crate) mod reach;
pub(crate) mod read;
mod read_index;
mod removal;
pub(crate) mod request_ids;
mod sealed_mail;
pub(crate) mod status;
pub(crate) mod streams;
mod suspend;
