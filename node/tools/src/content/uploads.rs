//! Uploads data that exceeds one log entry: in chunks, followed by a command that commits the
//! upload (decision 41).
//!
//! One chunk is in flight at a time. The next is proposed once the previous one is committed and
//! the slowest online member lags by less than 1 MiB. So other writes can interleave, and no member
//! falls far behind.
//!
//! An upload is aborted when the caller disconnects or the node gives up. If the node dies, the
//! upload stays open for an hour, or until the call is retried.
//!
//! With a request id, an upload takes effect at most once: see `AttemptIds`.
//!
//! # The path of a large text or file
//!
//! `upload` splits data larger than one 64 KiB chunk into several entries.
//!
//! 1. `begin` proposes `BeginUpload` under the call's request id, and gets the upload's number.
//! 2. `next_chunk` reads which chunk is missing, and `send_chunks` proposes each `UploadChunk`
//!    (`raft/domain/src/content/bodies/uploads.rs`). Before each chunk, `wait_for_slowest` waits
//!    for the slowest online member (`raft/src/cluster/lag.rs`).
//! 3. The final command commits the upload, under an id derived from the call's (`uploads/ids.rs`).
//!
//! A cancelled call aborts its upload (`uploads/open.rs`). A retry, on any node, resumes the upload
//! or starts over. `content` in `raft/domain/src/content/documents.rs` reads a document's text.
//!
//! A file arrives as base64 in `upload_project_asset`, or by `PUT` (`node/http/src/assets.rs`).
//! `node/http/src/spool.rs` writes a `PUT` body to an unnamed file and hashes it, because the log
//! needs the length and hash first; `put_asset` then uploads it. A `GET` finds the asset with a
//! linearizable read, and streams it from the local state, 256 KiB at a time.

mod ids;
mod open;
mod source;
mod steps;

use std::time::Duration;

use ids::AttemptIds;
use nexus_contract::{ApiError, ErrorCode, Hint, Listing};
use nexus_domain::command::projects::{Content, UploadTarget};
use nexus_domain::command::{Command, ProjectCommand};
use nexus_domain::{Rejection, Reply, bodies, clock, limits};
use nexus_node_core::{Call, Context, errors};
use nexus_node_format::to_u64;
use nexus_raft::{Committed, ProposeError};
use open::OpenUpload;
pub(crate) use source::Payload;
pub use source::Source;
pub(crate) use source::digest;
use steps::{Outcome, RETRY_DELAY, Steps};
use tokio::time::Instant;

use super::assets::hex;

/// The maximum lag of the slowest online member during an upload (decision 121). On a 20 Mbit/s
/// link it catches up in half a second, which bounds the delay of other writes.
const LAG_BYTES_MAX: u64 = 1024 * 1024;
/// The poll interval for the slowest member's lag.
const LAG_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The poll interval for one of the cluster's two upload slots.
const SLOT_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The time to wait for a free slot in the local state before proposing anyway. The log's clock
/// advances only with entries, so an abandoned slot may expire only on a proposal.
const SLOT_WAIT_MAX: Duration = Duration::from_secs(3);
/// The maximum number of attempts under one request id.
const ATTEMPTS_MAX: u32 = 8;
/// The extra time for the final command after the deadline. A proposal ends within ten seconds.
const FINAL_COMMAND_GRACE: Duration = Duration::from_secs(2);
/// The retry delay for a call that found no free slot.
const BUSY_RETRY_SECONDS: u64 = 5;

/// The timeouts of an upload.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Timeouts {
    /// The timeout of the whole upload.
    total: Duration,
    /// The timeout for progress between chunks, and for a slow member to catch up.
    step: Duration,
    /// The extra time to wait for a leader once the upload has begun, beyond the write timeout.
    leader: Duration,
}

impl Timeouts {
    /// For a tool call. Clients time out after fifteen seconds.
    pub(crate) const FOR_CALL: Self = Self {
        total: Duration::from_secs(10),
        step: Duration::from_secs(10),
        leader: Duration::ZERO,
    };
    /// For a `PUT` of a file: the log's own limits. An upload that stalls for a minute loses its
    /// slot.
    pub(crate) const FOR_FILE: Self = Self {
        total: Duration::from_secs(60 * 60),
        step: Duration::from_secs(60),
        leader: Duration::from_secs(60),
    };
}

/// Writes a text to the log with the command made from it. A short text goes into the command
/// itself. `field` is the callers' name for the text.
///
/// # Errors
/// Same as [`upload`].
pub(crate) async fn propose_text(
    context: &Context,
    call: &Call<'_>,
    field: &'static str,
    text: String,
    command: &(impl Fn(Content) -> Command + Sync),
) -> Result<Committed, ApiError> {
    if to_u64(text.len()) <= limits::CHUNK_BYTES {
        return Ok(context.propose(call, command(Content::Inline(text))).await?);
    }
    let generated = generate_request_id(call);
    let call = Call { request_id: call.request_id.or(generated.as_deref()), ..call.clone() };
    let commit = |upload| command(Content::Uploaded(upload));
    upload(context, &call, Payload::text(field, text), Timeouts::FOR_CALL, &commit).await
}

/// Generates a request id for a call that came without one, so that it too can be repeated if its
/// outcome is unknown.
pub(crate) fn generate_request_id(call: &Call<'_>) -> Option<String> {
    let generated = || format!("upload-{}", hex(&nexus_rt::unique_bytes::<16>()));
    call.request_id.is_none().then(generated)
}

/// Uploads bytes to the log, then proposes the command that names them.
///
/// # Errors
/// Any error of the log, or `busy` after a timeout. Nothing is stored then, except perhaps with
/// `unknown_outcome`.
pub(crate) async fn upload(
    context: &Context,
    call: &Call<'_>,
    payload: Payload,
    timeouts: Timeouts,
    commit: &(impl Fn(u64) -> Command + Sync),
) -> Result<Committed, ApiError> {
    let steps = Steps::new(context, call, timeouts.total);
    let mut uploader = Uploader { context, call, steps, payload, timeouts };
    let total = timeouts.total + FINAL_COMMAND_GRACE;
    match tokio::time::timeout(total, uploader.run(commit)).await {
        Ok(outcome) => outcome,
        Err(_late) => Err(outcome_unknown(call, None)),
    }
}

/// The hint for an upload with an unknown outcome.
const HOW_TO_RECOVER: &str = "call again: that stores the same content";

/// The upload of one call.
struct Uploader<'a> {
    context: &'a Context,
    call: &'a Call<'a>,
    steps: Steps,
    payload: Payload,
    timeouts: Timeouts,
}

impl Uploader<'_> {
    async fn run(
        &mut self,
        commit: &(impl Fn(u64) -> Command + Sync),
    ) -> Result<Committed, ApiError> {
        for attempt in 0..ATTEMPTS_MAX {
            let ids = AttemptIds::of(self.call.request_id, attempt);
            let mut open = self.begin(&ids).await?;
            self.send_chunks(&mut open).await?;
            let command = commit(open.number());
            match self.propose(ids.end, &command).await? {
                Ok(committed) => {
                    open.mark_settled();
                    return Ok(committed);
                }
                // The upload was aborted, or its target was deleted.
                Err(ProposeError::Rejected(Rejection::NotFound { .. })) => {}
                Err(ProposeError::Unknown { missing, .. }) => {
                    return Err(outcome_unknown(self.call, missing));
                }
                Err(error @ ProposeError::Abandoned { .. }) => return Err(self.write_failed(error)),
                Err(error) => return Err(self.nothing_stored(error)),
            }
        }
        let text = "every upload attempt of this call was abandoned, and nothing was stored: call \
                    again with a new request id";
        Err(ApiError::new(ErrorCode::RequestExpired, text).with_field("requestId"))
    }

    /// Begins an upload, or finds the one that this request id began before.
    async fn begin(&self, ids: &AttemptIds) -> Result<OpenUpload, ApiError> {
        let command = Command::Project(ProjectCommand::BeginUpload {
            target: self.payload.target.clone(),
            size: self.payload.size,
            sha256: self.payload.sha256.to_vec(),
        });
        loop {
            self.wait_for_slot().await?;
            let begun = OpenUpload::begin(&self.steps, ids.begin.clone(), command.clone()).await;
            match begun.map_err(|error| self.with_retry_id(error))? {
                Ok(open) => return Ok(open),
                Err(ProposeError::Rejected(Rejection::Busy { .. })) if self.steps.has_time() => {
                    tokio::time::sleep(SLOT_POLL_INTERVAL).await;
                }
                Err(error) => return Err(self.nothing_stored(error)),
            }
        }
    }

    /// Sends the chunks that are missing; none if the upload is gone.
    async fn send_chunks(&mut self, open: &mut OpenUpload) -> Result<(), ApiError> {
        let chunks = self.payload.chunks();
        let mut last_progress = Instant::now();
        let mut next = self.next_chunk(open).await?;
        while let Some(place) = next.filter(|place| *place < chunks) {
            if last_progress.elapsed() >= self.timeouts.step || !self.steps.has_time() {
                return Err(self.too_slow());
            }
            self.wait_for_slowest().await?;
            let bytes = self.payload.chunk(place).await?;
            let upload = open.number();
            let command =
                Command::Project(ProjectCommand::UploadChunk { upload, index: place, bytes });
            match self.propose(None, &command).await? {
                Ok(Committed { reply: Reply::Uploading { next: then, .. }, .. }) => {
                    last_progress = Instant::now();
                    next = Some(then);
                }
                Ok(_) => return Err(errors::unexpected_reply(self.call.tool)),
                // The same call is running twice and the other one was faster with this chunk, or
                // the upload is gone.
                Err(ProposeError::Rejected(
                    Rejection::Conflict { .. } | Rejection::NotFound { .. },
                )) => next = self.next_chunk(open).await?,
                // It made no progress for a minute, and another upload took its slot.
                Err(ProposeError::Rejected(Rejection::Busy { .. })) => {
                    tokio::time::sleep(SLOT_POLL_INTERVAL).await;
                    self.wait_for_slot().await?;
                }
                Err(error) => return Err(self.nothing_stored(error)),
            }
        }
        Ok(())
    }

    /// Returns the next chunk that an upload needs, or `None` if the upload is gone.
    async fn next_chunk(&self, open: &mut OpenUpload) -> Result<Option<u64>, ApiError> {
        let number = open.number();
        loop {
            let fresh = self.context.read(|view| bodies::upload(view, number)).await?;
            match (fresh.value, fresh.stale) {
                (Some(upload), _) => return Ok(Some(upload.next())),
                (None, None) => {
                    open.mark_settled();
                    return Ok(None);
                }
                // This node may not know yet that the upload has begun.
                (None, Some(_)) if self.steps.has_time() => tokio::time::sleep(RETRY_DELAY).await,
                (None, Some(_)) => return Err(self.too_slow()),
            }
        }
    }

    /// Returns the error for an upload that took too long.
    fn too_slow(&self) -> ApiError {
        let advice = match self.payload.target {
            UploadTarget::Asset { .. } => ", or send the file by PUT, which may take longer",
            UploadTarget::Text => "",
        };
        let text = format!(
            "{}: copying it to the other machines timed out, and nothing was stored: call again in \
             a moment{advice}",
            self.payload.field
        );
        let error = ApiError::new(ErrorCode::Busy, text).with_retry_after(BUSY_RETRY_SECONDS);
        self.with_retry_id(error)
    }

    /// Waits until the slowest online member has nearly caught up.
    async fn wait_for_slowest(&self) -> Result<(), ApiError> {
        let since = Instant::now();
        while let Some(slowest) = self.context.cluster.slowest().await {
            if slowest.bytes < LAG_BYTES_MAX {
                break;
            }
            if since.elapsed() >= self.timeouts.step || !self.steps.has_time() {
                let text = format!(
                    "{} is online but {} bytes behind, so large uploads are paused: call again \
                     when it has caught up",
                    slowest.name, slowest.bytes
                );
                let error = ApiError::busy(text).with_hint(Listing::Machines);
                return Err(error.with_retry_after(BUSY_RETRY_SECONDS));
            }
            tokio::time::sleep(LAG_POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Waits up to [`SLOT_WAIT_MAX`] until fewer than two asset uploads are active in the cluster.
    async fn wait_for_slot(&self) -> Result<(), ApiError> {
        let since = Instant::now();
        while matches!(self.payload.target, UploadTarget::Asset { .. })
            && self.are_slots_taken()?
            && since.elapsed() < SLOT_WAIT_MAX
        {
            if !self.steps.has_time() {
                return Err(no_free_slot());
            }
            tokio::time::sleep(SLOT_POLL_INTERVAL).await;
        }
        Ok(())
    }

    fn are_slots_taken(&self) -> Result<bool, ApiError> {
        let moving = self.context.cluster.read_local(|view| {
            let now = clock::clock(view)?;
            let open = bodies::uploads(view)?;
            Ok(open.iter().filter(|(_, upload)| upload.is_active(now)).count())
        });
        let moving = moving.map_err(errors::read_failed)?;
        Ok(moving >= limits::UPLOADS_ACTIVE_MAX)
    }

    /// Proposes a command after the first; see [`Steps::propose`].
    async fn propose(&self, id: Option<String>, command: &Command) -> Outcome<Committed> {
        let outcome = self.steps.propose(id, command, self.timeouts.leader).await;
        outcome.map_err(|error| self.with_retry_id(error))
    }

    /// Returns the error for a failed step before the last one: nothing is stored.
    fn nothing_stored(&self, error: ProposeError) -> ApiError {
        let mut error = if let ProposeError::Unknown { missing, .. } = error {
            let missing = missing.map(|text| format!("; {text}")).unwrap_or_default();
            let text =
                format!("no answer came in time during the upload; nothing was stored{missing}");
            ApiError::new(ErrorCode::NoQuorum, text).with_retry_after(1)
        } else if matches!(error, ProposeError::Abandoned { .. }) {
            ApiError::new(ErrorCode::NoQuorum, "a long sleep ended the upload; nothing was stored")
        } else {
            self.write_failed(error)
        };
        // The caller knows the bytes by the name of their field.
        if error.field() == Some("size") {
            error = error.with_field(self.payload.field);
        }
        self.with_retry_id(error)
    }

    /// Adds the request id to repeat the call with, if the error is temporary.
    fn with_retry_id(&self, error: ApiError) -> ApiError {
        match self.call.request_id {
            Some(id) if error.code.is_retryable() => {
                error.with_hint(Hint::Resume { request_id: id.to_owned() }).with_request_id(id)
            }
            Some(_) | None => error,
        }
    }

    fn write_failed(&self, error: ProposeError) -> ApiError {
        let error = errors::with_caller_request_id(error, self.call.request_id);
        errors::write_failed(self.call.tool, error)
    }
}

/// Returns the error for an upload that may or may not have been stored.
fn outcome_unknown(call: &Call<'_>, missing: Option<String>) -> ApiError {
    let request = call.request_id.unwrap_or_default().to_owned();
    let error = ProposeError::Unknown { request, missing };
    match call.request_id {
        Some(_) => errors::write_failed(call.tool, error),
        None => errors::admin_write_failed(call.tool, error, Hint::text(HOW_TO_RECOVER)),
    }
}

fn no_free_slot() -> ApiError {
    let text = "two files are already being uploaded in the cluster: call again when one is done; \
                nothing was stored";
    ApiError::new(ErrorCode::Busy, text).with_retry_after(BUSY_RETRY_SECONDS)
}
