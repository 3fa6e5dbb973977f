//! Uploads what is longer than an entry of the log: chunk by chunk, followed by one command that
//! names the upload (decision 41).
//!
//! Only one chunk is under way at a time. The next one is proposed once this one is committed, so a
//! majority has it, and once the slowest member that is up lacks less than 1 MiB of the log. This
//! lets other writes in between two chunks, and no member falls far behind.
//!
//! An upload stays open only while this node works on it: it is abandoned when the caller hangs up
//! or the node gives up. If the node dies, the upload stays open until its hour is over or the same
//! call is repeated.
//!
//! With a request id, all of this takes effect only once: see [`AttemptIds`].
//!
//! # The way of a long text or file
//!
//! What is longer than one chunk of 64 KiB takes several entries; `node/tools/src/content/uploads.rs`
//! `upload` sees to that.
//!
//! 1. It begins an upload under the call's request id (`begin`: `BeginUpload`, whose answer is the
//!    upload's number).
//! 2. It asks the state which chunk is missing (`next_chunk`), and sends one after the other
//!    (`send_chunks`: `UploadChunk`, `raft/domain/src/bodies/uploads.rs` `chunk`). Before each
//!    chunk it waits until the slowest member that is up has nearly all of the log (`keep_pace`,
//!    `raft/src/cluster/pace.rs`).
//! 3. It ends with the command that names the upload, under an id made from the call's
//!    (`uploads/ids.rs`).
//!
//! A call that is given up abandons its upload (`uploads/open.rs`). A call that is repeated
//! continues the upload or begins again, on any node. A document's text is loaded from the state
//! that names it: `raft/domain/src/documents.rs` `content`.
//!
//! A file arrives as base64 in `upload_project_asset`, or by `PUT` at `node/http/src/assets.rs`
//! `put`. There, `node/http/src/spool.rs` `receive` writes it to a file without a name and hashes it, since
//! the log wants length and hash first, and `node/tools/src/content/assets.rs` `put_asset` takes it from there.
//! `node/http/src/assets.rs` `get` finds the asset by a linearizable read, and streams its bytes from this
//! node's state, 256 KiB at a time (`parts`).

mod ids;
mod open;
mod source;

use std::time::Duration;

use ids::AttemptIds;
use nexus_contract::{ApiError, ErrorCode, Hint};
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
use tokio::time::Instant;

use super::assets::hex;

/// How many bytes of the log the slowest member that is up may lack while more is uploaded
/// (decision 121). On a 20 Mbit/s link it catches up in half a second, and other writes wait no
/// longer than that.
const LAG_BYTES_MAX: u64 = 1024 * 1024;
/// How often to check how far the slowest member is.
const LAG_CHECK_PAUSE: Duration = Duration::from_millis(20);
/// How often to check whether one of the cluster's two upload slots is free.
const SLOT_CHECK_PAUSE: Duration = Duration::from_millis(100);
/// How long to wait for a free slot in the local state before asking the log itself. The log's time
/// passes only with its entries, so an abandoned slot may be noticed only when somebody asks for
/// it.
const SLOT_WAIT_MAX: Duration = Duration::from_secs(3);
/// How many uploads one request id may begin, each after the one before was given up.
const ATTEMPTS_MAX: u32 = 8;
/// The pause before a command that found no leader is proposed again.
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// How much longer the final command may take once the time is up: a proposal ends within ten
/// seconds.
const FINAL_COMMAND_GRACE: Duration = Duration::from_secs(2);
/// When to retry a call that found no free slot.
const BUSY_RETRY_SECONDS: u64 = 5;

/// How long an upload waits for others.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Timeouts {
    /// In total.
    total: Duration,
    /// For a slot, and for a slow member.
    step: Duration,
    /// For a leader once the upload has begun, beyond what every write waits for one.
    leader: Duration,
}

impl Timeouts {
    /// For a tool call, which clients give up after fifteen seconds.
    pub(crate) const FOR_CALL: Self = Self {
        total: Duration::from_secs(10),
        step: Duration::from_secs(10),
        leader: Duration::ZERO,
    };
    /// For a file that is sent: as long as the log allows for an upload. One that makes no progress
    /// for a minute loses its slot there.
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
/// Any error of the log; `busy` if others are in the way for too long. Nothing is stored then,
/// except perhaps with `unknown_outcome`.
pub(crate) async fn upload(
    context: &Context,
    call: &Call<'_>,
    payload: Payload,
    timeouts: Timeouts,
    commit: &(impl Fn(u64) -> Command + Sync),
) -> Result<Committed, ApiError> {
    let step_call = Call { request_id: None, ..call.clone() };
    let deadline = Instant::now() + timeouts.total;
    let mut uploader = Uploader { context, call, step_call, payload, timeouts, deadline };
    let total = timeouts.total + FINAL_COMMAND_GRACE;
    match tokio::time::timeout(total, uploader.run(commit)).await {
        Ok(outcome) => outcome,
        Err(_late) => Err(outcome_unknown(call, None)),
    }
}

/// What to do if it is not known whether something was stored.
const HOW_TO_RECOVER: &str = "call again, which stores the same once more";

/// The upload of one call.
struct Uploader<'a> {
    context: &'a Context,
    call: &'a Call<'a>,
    /// The call without its request id, which stands for the whole upload: used for its single
    /// steps.
    step_call: Call<'a>,
    payload: Payload,
    timeouts: Timeouts,
    deadline: Instant,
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
            match self.propose(ids.end, &command, self.timeouts.leader).await? {
                Ok(committed) => {
                    open.mark_settled();
                    return Ok(committed);
                }
                // The upload is gone: it was given up, or what it was for was deleted.
                Err(ProposeError::Rejected(Rejection::NotFound { .. })) => {}
                Err(ProposeError::Unknown { missing, .. }) => {
                    return Err(outcome_unknown(self.call, missing));
                }
                Err(error) => return Err(self.nothing_stored(error)),
            }
        }
        let text = "every upload of this call was given up, and nothing was stored: \
                    call again with a new request id";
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
            match self.propose(ids.begin.clone(), &command, Duration::ZERO).await? {
                Ok(Committed { reply: Reply::Uploading { upload, .. }, .. }) => {
                    return Ok(OpenUpload::new(self.context, self.call, upload));
                }
                Ok(_) => return Err(errors::unexpected_reply(self.call.tool)),
                Err(ProposeError::Rejected(Rejection::Busy { .. })) if self.has_time() => {
                    tokio::time::sleep(SLOT_CHECK_PAUSE).await;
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
            if last_progress.elapsed() >= self.timeouts.step || !self.has_time() {
                return Err(self.too_slow());
            }
            self.keep_pace().await?;
            let bytes = self.payload.chunk(place).await?;
            let upload = open.number();
            let command = Command::Project(ProjectCommand::UploadChunk { upload, place, bytes });
            match self.propose(None, &command, self.timeouts.leader).await? {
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
                    tokio::time::sleep(SLOT_CHECK_PAUSE).await;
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
                (None, Some(_)) if self.has_time() => tokio::time::sleep(RETRY_PAUSE).await,
                (None, Some(_)) => return Err(self.too_slow()),
            }
        }
    }

    /// Returns the error for an upload that took too long.
    fn too_slow(&self) -> ApiError {
        let way = match self.payload.target {
            UploadTarget::Asset { .. } => ", or send the file by PUT, which may take longer",
            UploadTarget::Text => "",
        };
        let text = format!(
            "{}: takes too long on its way to the other machines, and nothing was stored: call \
             again in a moment{way}",
            self.payload.field
        );
        let error = ApiError::new(ErrorCode::Busy, text).with_retry_after(BUSY_RETRY_SECONDS);
        self.with_retry_id(error)
    }

    /// Waits until the slowest member that is up has nearly all of the log.
    async fn keep_pace(&self) -> Result<(), ApiError> {
        let since = Instant::now();
        while let Some(slowest) = self.context.cluster.slowest().await {
            if slowest.bytes < LAG_BYTES_MAX {
                break;
            }
            if since.elapsed() >= self.timeouts.step || !self.has_time() {
                let text = format!(
                    "{} is up but lacks {} bytes of the log, so nothing long is added to it: call \
                     again when it has caught up (nexus status, LAG)",
                    slowest.name, slowest.bytes
                );
                return Err(
                    ApiError::new(ErrorCode::Busy, text).with_retry_after(BUSY_RETRY_SECONDS)
                );
            }
            tokio::time::sleep(LAG_CHECK_PAUSE).await;
        }
        Ok(())
    }

    /// Waits for a while until fewer than two uploads of assets are making progress in the cluster.
    async fn wait_for_slot(&self) -> Result<(), ApiError> {
        let since = Instant::now();
        while matches!(self.payload.target, UploadTarget::Asset { .. })
            && self.are_slots_taken()?
            && since.elapsed() < SLOT_WAIT_MAX
        {
            if !self.has_time() {
                return Err(no_free_slot());
            }
            tokio::time::sleep(SLOT_CHECK_PAUSE).await;
        }
        Ok(())
    }

    fn has_time(&self) -> bool {
        Instant::now() < self.deadline
    }

    fn are_slots_taken(&self) -> Result<bool, ApiError> {
        let moving = self.context.cluster.read_local(|view| {
            let now = clock::clock(view)?;
            let open = bodies::uploads(view)?;
            Ok(open.iter().filter(|(_, upload)| upload.is_moving(now)).count())
        });
        let moving = moving.map_err(errors::read_failed)?;
        Ok(moving >= limits::UPLOADS_MOVING_MAX)
    }

    /// Proposes a command. Retries for `leader_timeout` while there is no leader, and as long as
    /// time remains while its outcome is unknown.
    async fn propose(
        &self,
        mut id: Option<String>,
        command: &Command,
        leader_timeout: Duration,
    ) -> Result<Result<Committed, ProposeError>, ApiError> {
        let since = Instant::now();
        loop {
            let outcome = self.context.try_propose(&self.step_call, id.clone(), command).await;
            let error = match outcome.map_err(|error| self.with_retry_id(error))? {
                Ok(committed) => return Ok(Ok(committed)),
                Err(error) => error,
            };
            let may_wait_for_leader = since.elapsed() < leader_timeout;
            match &error {
                // The same command under the same id takes effect only once.
                ProposeError::Unknown { request, .. } if self.has_time() => {
                    id = Some(request.clone());
                }
                ProposeError::NoQuorum { .. } | ProposeError::Busy { .. }
                    if may_wait_for_leader =>
                {
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
                // The caller also uses another node, and its home moves back and forth with each
                // step of both.
                ProposeError::Rejected(Rejection::NotHere { .. }) if self.has_time() => {
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
                ProposeError::Unknown { .. }
                | ProposeError::NoQuorum { .. }
                | ProposeError::Busy { .. }
                | ProposeError::Rejected(_)
                | ProposeError::TooLarge { .. }
                | ProposeError::Stopping
                | ProposeError::DiskFull { .. }
                | ProposeError::Fatal(_) => return Ok(Err(error)),
            }
        }
    }

    /// Returns the error for a failed step before the last one: nothing is stored.
    fn nothing_stored(&self, error: ProposeError) -> ApiError {
        let mut error = if let ProposeError::Unknown { missing, .. } = error {
            let missing = missing.map(|text| format!("; but now {text}")).unwrap_or_default();
            let text =
                format!("no answer came in time during the upload; nothing was stored{missing}");
            ApiError::new(ErrorCode::NoQuorum, text).with_retry_after(1)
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
        None => errors::admin_write_failed(call.tool, error, HOW_TO_RECOVER),
    }
}

fn no_free_slot() -> ApiError {
    let text = "two files are already being uploaded in the cluster: call again when one is done; \
                nothing was stored";
    ApiError::new(ErrorCode::Busy, text).with_retry_after(BUSY_RETRY_SECONDS)
}
