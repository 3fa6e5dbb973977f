//! `nexus away`: takes the only vote of two machines along, or gives it back.

use std::time::Duration;

use nexus_contract::http::Done;
use nexus_contract::{ApiError, ErrorCode, Hint, Listing};
use nexus_domain::cluster;
use nexus_node_core::errors;
use nexus_raft::Cluster;
use nexus_rt::boxed;

/// The time in which the vote must arrive.
const TIMEOUT: Duration = Duration::from_secs(15);
const HOW_TO_CHECK: Hint = Hint::CheckList { of: Listing::Machines };

/// Takes the vote, and returns once this machine has written alone.
///
/// # Errors
/// If the log refuses the trip, no quorum answers, or the vote does not arrive in time.
#[boxed]
pub async fn begin(handle: &Cluster) -> Result<Done, ApiError> {
    let has_vote = handle.take_vote_along(TIMEOUT).await;
    if !has_vote.map_err(|error| errors::admin_write_failed("away", error, HOW_TO_CHECK))? {
        let text = "the vote has not reached this machine, and neither machine may be able to \
                    write until they are connected. Nothing is lost";
        let hint = Hint::text("stay on the other machine's network, and run `nexus away` again");
        return Err(ApiError::new(ErrorCode::UnknownOutcome, text).with_hint(hint));
    }
    Ok(Done::new(
        "This machine has the vote, and works alone, also after a sleep or a restart. The other \
         machine cannot write while they are apart. The trip ends by itself when they meet again.",
    ))
}

/// Ends this machine's trip.
///
/// # Errors
/// If another machine is on a trip, or no quorum answers.
#[boxed]
pub async fn end(handle: &Cluster) -> Result<Done, ApiError> {
    let away = handle.read_local(|view| cluster::traveller(view)).map_err(errors::read_failed)?;
    if let Some(other) = away.as_ref().filter(|member| member.id != handle.node()) {
        let text = format!("only {0} can give the vote back: run this command on {0}", other.name);
        return Err(ApiError::new(ErrorCode::Conflict, text));
    }
    let was_away = away.is_some();
    let ended = handle.end_trip().await;
    ended.map_err(|error| errors::admin_write_failed("away", error, HOW_TO_CHECK))?;
    Ok(Done::new(if was_away {
        "Ended the trip. Whenever the machines are connected, the vote moves as usual."
    } else {
        "This machine was on no trip."
    }))
}
