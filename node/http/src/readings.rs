//! The route through which commands report the revisions that they have printed.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use axum::Json;
use axum::body::Bytes;
use axum::extract::rejection::BytesRejection;
use axum::extract::{ConnectInfo, State};
use nexus_contract::http::{Done, PrintedReadings};
use nexus_contract::{ApiError, ErrorCode, ids};

use crate::Shared;
use crate::respond::{ErrorResponse, parse_body};

/// `POST /api/readings`.
pub(super) async fn report(
    State(shared): State<Arc<Shared>>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<Done>, ErrorResponse> {
    let printed: PrintedReadings = parse_body(body)?;
    Ok(Json(record(&shared, &printed, peer.ip())?))
}

/// Counts revisions as read, subject to the reader's rate limit.
pub(super) fn record(
    shared: &Shared,
    PrintedReadings { reader, readings }: &PrintedReadings,
    from: IpAddr,
) -> Result<Done, ApiError> {
    ids::check_session("reader", reader).map_err(|violation| {
        ApiError::new(ErrorCode::BadRequest, format!("body is invalid: {violation}"))
    })?;
    shared.limiter.take(reader, from)?;

    for reading in readings {
        shared.node.context.revisions.note_printed(reader, reading);
    }
    Ok(Done::new("The revisions count as read."))
}
