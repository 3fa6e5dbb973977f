//! Stores and reads the binary files (assets) of projects.
//!
//! A small file is one log entry, and a larger one is an upload. Files are read from the local
//! state in parts, which bounds memory use and keeps views of the state short-lived.

use data_encoding::{BASE64, HEXLOWER};
use nexus_contract::http::{Done, StoredAsset};
use nexus_contract::projects::{
    UploadProjectAssetInput, UploadProjectAssetOutput, check_file_name,
};
use nexus_contract::{ApiError, ErrorCode, Listing, ReadMarks, Violation, ids};
use nexus_domain::command::ProjectCommand;
use nexus_domain::command::projects::UploadTarget;
use nexus_domain::command::revisions::{Expected, Revision};
use nexus_domain::rejection::EntityKind;
use nexus_domain::{Fault, Reply, bodies, limits, projects};
use nexus_node_core::caller::{Caller, CallerState};
use nexus_node_core::read_revisions::Subject;
use nexus_node_core::{Call, Context, ToolResult, errors, names, write_marks};
use nexus_node_format::to_u64;
use nexus_raft::{Committed, ProposeError, View};
use nexus_rt::boxed;
use nexus_rt::secrets::Redactor;

use super::revisions;
use super::uploads::{self, Payload, Source, Timeouts};

/// The number of bytes to read at once.
const PART_BYTES: u64 = 256 * 1024;
/// The hint for an id that does not exist.
const LISTING: Listing = Listing::Assets;

/// The project id and file name of an asset.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AssetPath {
    /// The project's id.
    pub project: String,
    /// The file's name.
    pub name: String,
}

impl AssetPath {
    /// Validates the project id and the file name.
    ///
    /// # Errors
    /// If the project id or the file name is invalid.
    pub fn check(&self, tool: &str) -> Result<(), ApiError> {
        ids::check_project("projectId", &self.project)
            .and_then(|()| check_file_name("fileName", &self.name))
            .map_err(|violation| ApiError::invalid_arguments(tool, violation))
    }

    fn project_not_found(&self, marks: &ReadMarks) -> ApiError {
        let what = format!("project {}", self.project);
        errors::not_found_as_of(marks, "projectId", &what, super::projects::LISTING)
    }
}

/// A file to store as an asset.
#[derive(Debug)]
pub struct AssetFile {
    /// Its size in bytes.
    pub size: u64,
    /// Its SHA-256.
    pub sha256: [u8; 32],
    /// The source of its bytes.
    pub source: Source,
}

/// An asset that was found.
#[derive(Debug)]
pub struct FoundAsset {
    /// Its record in the state.
    pub asset: projects::Asset,
    /// The staleness of the read.
    pub marks: ReadMarks,
}

/// `upload_project_asset`.
pub(crate) async fn upload_project_asset(
    context: &Context,
    call: &Call<'_>,
    input: UploadProjectAssetInput,
) -> ToolResult {
    let UploadProjectAssetInput { project_id, file_name, base64_content, expected_updated_at } =
        input;
    let expected = revisions::expected(call, expected_updated_at.as_deref())?;
    let bytes = BASE64.decode(base64_content.as_bytes()).map_err(|_error| {
        let what = "its last characters do not make a whole byte; give base64 with \
                    padding, as in RFC 4648";
        ApiError::invalid_arguments(call.tool, Violation::new("base64Content", what))
    })?;
    drop(base64_content);
    let path = AssetPath { project: project_id, name: file_name };
    let size = to_u64(bytes.len());
    let file = AssetFile { size, sha256: uploads::digest(&bytes), source: Source::Memory(bytes) };
    let generated =
        if size > limits::CHUNK_BYTES { uploads::generate_request_id(call) } else { None };
    let call = Call { request_id: call.request_id.or(generated.as_deref()), ..call.clone() };
    let options = StoreOptions { field: "base64Content", timeouts: Timeouts::FOR_CALL };
    let stored = store(context, &call, &path, file, expected.as_ref(), options).await?;
    write_marks(&stored.committed).stamp(&UploadProjectAssetOutput {
        ok: true,
        project_id: path.project,
        file_name: stored.name,
    })
}

/// A file that was stored.
struct Stored {
    committed: Committed,
    /// The name under which it is kept.
    name: String,
}

/// The options of the route by which a file arrived: the field name for errors, and timeouts.
struct StoreOptions {
    field: &'static str,
    timeouts: Timeouts,
}

/// Stores a file. It replaces only the `expected` revision, or else one that the caller knows.
async fn store(
    context: &Context,
    call: &Call<'_>,
    path: &AssetPath,
    mut file: AssetFile,
    expected: Option<&Expected>,
    StoreOptions { field, timeouts }: StoreOptions,
) -> Result<Stored, ApiError> {
    if has_secret(&mut file).await? {
        let text = format!(
            "{} contains a secret of this machine, and every machine could read the file: remove \
             the secret from it, and try again",
            path.name
        );
        return Err(ApiError::invalid(text).with_field(field));
    }

    let AssetPath { project, name } = normalize_path(context, path)?;
    let expected = if let Some(given) = expected {
        given.clone()
    } else {
        check_same_file(context, call, (&project, &name)).await?;
        Expected::LastRead(last_read(context, call, (&project, &name))?)
    };
    let outcome = if file.size <= limits::CHUNK_BYTES {
        let bytes = file.source.read(0, file.size).await?;
        let put = ProjectCommand::PutAsset { project, name: name.clone(), bytes };
        let command = revisions::command(Some(&expected), Revision::Project(put));
        context.propose(call, command).await.map_err(ApiError::from)
    } else {
        let target = UploadTarget::Asset { project, name: name.clone() };
        let payload = Payload::new(field, target, file.size, file.sha256, file.source);
        let commit = |upload| {
            let commit = ProjectCommand::CommitAsset { upload };
            revisions::command(Some(&expected), Revision::Project(commit))
        };
        uploads::upload(context, call, payload, timeouts, &commit).await
    };
    let committed = outcome.map_err(|error| {
        if error.code == ErrorCode::NotFound {
            path.project_not_found(&ReadMarks::default())
        } else {
            error
        }
    })?;
    let name = if let Reply::Named { name } = &committed.reply {
        Some(name.clone())
    } else if matches!(committed.reply, Reply::Replaced { .. }) {
        // The log has cleaned the name in the same way.
        projects::clean_name(&name)
    } else {
        None
    };
    let name = name.ok_or_else(|| errors::unexpected_reply(call.tool))?;
    Ok(Stored { committed, name })
}

/// Returns whether a file contains a stored secret. Redacting it, as in a text, could corrupt it.
#[boxed]
async fn has_secret(file: &mut AssetFile) -> Result<bool, ApiError> {
    let redactor = Redactor::new(Vec::new());
    let mut window: Vec<u8> = Vec::new();
    let mut from = 0;
    while from < file.size && !redactor.patterns().is_empty() {
        let length = PART_BYTES.min(file.size - from);
        window.extend(file.source.read(from, length).await?);
        from += length;

        let text = String::from_utf8_lossy(&window).into_owned();
        if redactor.patterns().iter().any(|secret| text.contains(secret.as_str())) {
            return Ok(true);
        }
        // A secret may span two parts.
        window.drain(..window.len().saturating_sub(redactor.longest()));
    }
    Ok(false)
}

/// Returns the revision of a file, if `get_project` has listed that revision to the caller.
fn last_read(
    context: &Context,
    call: &Call<'_>,
    (project, name): (&str, &str),
) -> Result<Option<u64>, ApiError> {
    let Some(listed) = context.revisions.get(call, Subject::Files(project)) else {
        return Ok(None);
    };
    let found = context.cluster.read_local(|view| projects::asset(view, project, name));
    let written = found.map_err(errors::read_failed)?.map(|asset| asset.updated_at);
    Ok(written.filter(|at| *at <= listed))
}

/// Refuses to replace a file that was uploaded under another name, such as `x|y.csv` by `x_y.csv`.
///
/// The log checks this too, but only after a large file has been replicated.
async fn check_same_file(
    context: &Context,
    call: &Call<'_>,
    (project, name): (&str, &str),
) -> Result<(), ApiError> {
    if !projects::clean_name(name).is_some_and(|clean| clean.contains('_')) {
        return Ok(());
    }
    let collision = context.read(|view| projects::name_collision(view, project, name)).await?.value;
    collision.map_or(Ok(()), |it| Err(errors::write_failed(call.tool, ProposeError::Rejected(it))))
}

/// A request to change an asset.
#[derive(Debug)]
pub struct AssetRequest {
    /// The operation, for error messages.
    pub operation: &'static str,
    /// The caller.
    pub caller: Caller,
    /// Its request id, if one was given.
    pub request_id: Option<String>,
    /// The revision that may be replaced or deleted, if the request names one.
    pub expected: Option<Expected>,
}

impl AssetRequest {
    fn call(&self) -> Call<'_> {
        let request_id = self.request_id.as_deref();
        Call { request_id, ..Call::new(self.operation, CallerState::Known(self.caller.clone())) }
    }
}

/// Checks that the project exists, before a large file is transferred.
///
/// # Errors
/// If it does not exist, or no majority answers.
#[boxed]
pub async fn check_project_exists(context: &Context, path: &AssetPath) -> Result<(), ApiError> {
    let fresh = context.read(|view| project_exists(view, &path.project)).await?;
    if fresh.stale.is_some() {
        let cause = nexus_node_core::problems::stale_cause(&context.cluster);
        let text = format!("{cause}, so uploads are refused; nothing was stored");
        let error = ApiError::new(ErrorCode::NoQuorum, text).with_hint(Listing::Machines);
        return Err(error.with_retry_after(2));
    }
    if fresh.value { Ok(()) } else { Err(path.project_not_found(&ReadMarks::default())) }
}

/// Stores a file.
///
/// # Errors
/// Any error of the log. Nothing was stored then, except perhaps with `unknown_outcome`.
#[boxed]
pub async fn put_asset(
    context: &Context,
    request: &AssetRequest,
    path: &AssetPath,
    file: AssetFile,
) -> ToolResult {
    let size = file.size;
    let sha256 = hex(&file.sha256);
    let options = StoreOptions { field: "body", timeouts: Timeouts::FOR_FILE };
    let expected = request.expected.as_ref();
    let stored = store(context, &request.call(), path, file, expected, options).await?;
    write_marks(&stored.committed).stamp(&StoredAsset {
        ok: true,
        project_id: path.project.clone(),
        file_name: stored.name,
        size,
        sha256,
    })
}

/// Deletes a file.
///
/// # Errors
/// Any error of the log.
#[boxed]
pub async fn delete_asset(
    context: &Context,
    request: &AssetRequest,
    path: &AssetPath,
) -> ToolResult {
    let AssetPath { project, name } = normalize_path(context, path)?;
    let stored_name = projects::clean_name(&name).unwrap_or_default();
    let delete = ProjectCommand::DeleteAsset { project, name };
    let command = revisions::command(request.expected.as_ref(), Revision::Project(delete));
    let committed = context.propose(&request.call(), command).await.map_err(|error| {
        if error.missing() == Some(EntityKind::Project) {
            return path.project_not_found(&ReadMarks::default());
        }
        let what = format!("asset {} of project {}", path.name, path.project);
        errors::explain_not_found(error, "fileName", &what, LISTING)
    })?;
    let done = format!("{stored_name} of project {} is deleted", path.project);
    write_marks(&committed).stamp(&Done::new(done))
}

/// Finds a file.
///
/// # Errors
/// If there is no such file.
#[boxed]
pub async fn asset(context: &Context, path: &AssetPath) -> Result<FoundAsset, ApiError> {
    let AssetPath { project, name } = path;
    let fresh = context
        .read(|view| {
            let found = find(view, project, name)?.map(|(asset, _)| asset);
            Ok((found, project_exists(view, project)?))
        })
        .await?;
    let call = Call::new("", CallerState::Anonymous);
    let marks = context.marks(&call, &fresh);
    match fresh.value {
        (Some(asset), _) => Ok(FoundAsset { asset, marks }),
        (None, true) => {
            let what = format!("asset {name} of project {project}");
            Err(errors::not_found_as_of(&marks, "fileName", &what, LISTING))
        }
        (None, false) => Err(path.project_not_found(&marks)),
    }
}

/// Returns the path with the name in the Unicode form of the stored file, or composed if it is new.
fn normalize_path(context: &Context, path: &AssetPath) -> Result<AssetPath, ApiError> {
    let AssetPath { project, name } = path;
    let found = context.cluster.read_local(|view| find(view, project, name));
    let found = found.map_err(errors::read_failed)?;
    let name = found.map_or_else(|| names::composed(name), |(_, form)| form);
    Ok(AssetPath { project: project.clone(), name })
}

/// Reads the next part of a file from this node's state. Returns `None` if the file was
/// replaced or deleted since it was found.
///
/// # Errors
/// If the state cannot be read.
pub fn asset_part(
    context: &Context,
    body: bodies::Body,
    from: u64,
) -> Result<Option<Vec<u8>>, ApiError> {
    let part = context.cluster.read_local(|view| bodies::read(view, body, from, PART_BYTES));
    part.map_err(errors::read_failed)
}

/// Finds a file by any form of its name, and returns that form as well.
fn find(
    view: &View<'_>,
    project: &str,
    name: &str,
) -> Result<Option<(projects::Asset, String)>, Fault> {
    for form in names::forms(name) {
        if let Some(asset) = projects::asset(view, project, &form)? {
            return Ok(Some((asset, form)));
        }
    }
    Ok(None)
}

fn project_exists(view: &View<'_>, project: &str) -> Result<bool, Fault> {
    Ok(projects::project(view, project)?.is_some())
}

/// Formats bytes in hex.
pub fn hex(bytes: &[u8]) -> String {
    HEXLOWER.encode(bytes)
}
