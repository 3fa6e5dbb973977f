//! Tools for project manifests, relations and search. Files are in [`super::assets`].
//!
//! The result of a change is built from its input rather than read back, so it is the same on a
//! node that has not applied the change yet.

pub mod manifest;
mod topology;

use nexus_contract::projects::{
    AssetEntry, GetProjectInput, GetProjectOutput, HostDeleteProjectInput, ProjectChangedOutput,
    ProjectFound, RenameProjectInput, RenameProjectOutput, SearchProjectsInput,
    SearchProjectsOutput, SyncProjectAssetsInput, UpdateProjectInput,
};
use nexus_contract::{ApiError, ErrorCode, Listing};
use nexus_domain::command::projects::Content;
use nexus_domain::command::revisions::Revision;
use nexus_domain::command::{Command, ProjectCommand};
use nexus_domain::projects;
use nexus_node_core::read_revisions::Subject;
use nexus_node_core::{Call, Context, ToolResult, errors, names, write_marks};
use nexus_node_format::time;
use nexus_raft::Committed;
pub(crate) use topology::get_global_topology;

use super::documents::expect_written;
use super::{assets, revisions, uploads};

/// The hint for an id that does not exist.
pub(crate) const LISTING: Listing = Listing::Projects;

/// `sync_project_assets`.
pub(crate) async fn sync_project_assets(
    context: &Context,
    call: &Call<'_>,
    input: SyncProjectAssetsInput,
) -> ToolResult {
    let note = prefix_note(&input.manifest.id);
    let project_id = input.manifest.id.clone();
    let subject = Subject::Project(&project_id);
    let expected =
        revisions::required(context, call, subject, input.expected_updated_at.as_deref())?;
    let manifest = Box::new(manifest::into_command(input.manifest));
    let sync = |docs: Content| {
        let sync = ProjectCommand::Sync { manifest: manifest.clone(), docs };
        revisions::command(Some(&expected), Revision::Project(sync))
    };
    let committed =
        uploads::propose_text(context, call, "internalDocs", input.internal_docs, &sync).await?;
    context.revisions.forget(call, subject);
    answer_change(call, &committed, ProjectChangedOutput { ok: true, project_id, note })
}

/// `update_project`.
pub(crate) async fn update_project(
    context: &Context,
    call: &Call<'_>,
    input: UpdateProjectInput,
) -> ToolResult {
    let UpdateProjectInput { project_id, patch, expected_updated_at } = input;
    let subject = Subject::Project(&project_id);
    let expected =
        revisions::expected_or_read(context, call, subject, expected_updated_at.as_deref())?;
    let patch = Box::new(manifest::into_patch(patch));
    let update = ProjectCommand::Update { id: project_id.clone(), patch };
    let command = revisions::command(expected.as_ref(), Revision::Project(update));
    let committed = propose(context, call, command, "projectId", &project_id).await?;
    context.revisions.forget(call, subject);
    let changed = ProjectChangedOutput { ok: true, project_id, note: None };
    answer_change(call, &committed, changed)
}

/// `rename_project`.
pub(crate) async fn rename_project(
    context: &Context,
    call: &Call<'_>,
    input: RenameProjectInput,
) -> ToolResult {
    let RenameProjectInput { old_id, new_id } = input;
    let rename = ProjectCommand::Rename { from: old_id.clone(), to: new_id.clone() };
    let committed = propose(context, call, Command::Project(rename), "oldId", &old_id).await?;
    let note = prefix_note(&new_id);
    answer_change(call, &committed, RenameProjectOutput { ok: true, old_id, new_id, note })
}

/// `host_delete_project`.
pub(crate) async fn host_delete_project(
    context: &Context,
    call: &Call<'_>,
    input: HostDeleteProjectInput,
) -> ToolResult {
    let HostDeleteProjectInput { project_id } = input;
    let subject = Subject::Project(&project_id);
    let expected = revisions::expected_or_read(context, call, subject, None)?;
    check_files_are_read(context, call, &project_id).await?;

    let delete = ProjectCommand::Delete { id: project_id.clone() };
    let command = revisions::command(expected.as_ref(), Revision::Project(delete));
    let committed = propose(context, call, command, "projectId", &project_id).await?;
    context.revisions.forget(call, subject);
    context.revisions.forget(call, Subject::Files(&project_id));

    let changed = ProjectChangedOutput { ok: true, project_id, note: None };
    answer_change(call, &committed, changed)
}

/// Checks that no other caller has written a file since this caller read the project, if it has.
/// A file does not change the project's own revision.
async fn check_files_are_read(
    context: &Context,
    call: &Call<'_>,
    id: &str,
) -> Result<(), ApiError> {
    let listed = context.revisions.get(call, Subject::Files(id));
    if listed.is_none() && context.revisions.get(call, Subject::Project(id)).is_none() {
        return Ok(());
    }

    let caller = call.require_caller()?;
    let files = context.read(|view| projects::assets(view, id)).await?.value;
    let is_unread = |file: &projects::Asset| {
        file.updated_by != caller.id && listed.is_none_or(|listed| file.updated_at > listed)
    };
    let Some(file) = files.into_iter().flatten().find(is_unread) else { return Ok(()) };
    let text = format!(
        "project {id} has a newer file than you have read ({}): call get_project again",
        file.name
    );
    Err(ApiError::new(ErrorCode::Conflict, text))
}

/// `search_projects`: a read.
pub(crate) async fn search_projects(
    context: &Context,
    call: &Call<'_>,
    input: SearchProjectsInput,
) -> ToolResult {
    let SearchProjectsInput { query, limit } = input;
    let query = names::composed(&query);
    let limit = usize::try_from(limit).unwrap_or(usize::MAX);
    let fresh = context.read(|view| projects::search(view, &query, limit)).await?;
    let marks = context.marks(call, &fresh);
    let shown = |found: projects::Found| ProjectFound {
        id: found.id,
        name: found.name,
        description: found.description,
    };
    let results: Vec<_> = fresh.value.into_iter().map(shown).collect();
    let count = u32::try_from(results.len()).unwrap_or(u32::MAX);
    marks.stamp(&SearchProjectsOutput { query, count, results })
}

/// `get_project`: a read. The state itself bounds the manifest to 56 KiB, the notes to 1 MiB and
/// the assets to 1,000.
pub(crate) async fn get_project(
    context: &Context,
    call: &Call<'_>,
    input: GetProjectInput,
) -> ToolResult {
    let id = &input.project_id;
    let fresh = context
        .read(|view| {
            let Some(project) = projects::project(view, id)? else { return Ok(None) };
            let docs = if input.include_docs { projects::internal_docs(view, id)? } else { None };
            Ok(Some((project, docs, projects::assets(view, id)?)))
        })
        .await?;
    let marks = context.marks(call, &fresh);
    let Some((project, internal_docs, assets)) = fresh.value else {
        return Err(errors::not_found_as_of(
            &marks,
            "projectId",
            &format!("project {id}"),
            LISTING,
        ));
    };
    if input.include_docs {
        context.revisions.note(call, Subject::Project(id), project.updated_at);
    }
    if let Some(newest) = assets.iter().flatten().map(|asset| asset.updated_at).max() {
        context.revisions.note(call, Subject::Files(id), newest);
    }
    marks.stamp(&GetProjectOutput {
        last_updated: time::text(project.updated_at),
        updated_by: project.updated_by,
        manifest: manifest::from_command(project.manifest),
        internal_docs,
        assets: assets.into_iter().flatten().map(asset_entry).collect(),
    })
}

/// Converts a file for a list.
pub fn asset_entry(asset: projects::Asset) -> AssetEntry {
    AssetEntry {
        file_name: asset.name,
        size: asset.body.size,
        sha256: assets::hex(&asset.sha256),
        last_updated: time::text(asset.updated_at),
        updated_by: asset.updated_by,
    }
}

/// Proposes a command for an existing project; `field` is the field that names it.
async fn propose(
    context: &Context,
    call: &Call<'_>,
    command: Command,
    field: &str,
    id: &str,
) -> Result<Committed, ApiError> {
    let outcome = context.propose(call, command).await;
    outcome
        .map_err(|error| errors::explain_not_found(error, field, &format!("project {id}"), LISTING))
}

fn answer_change<T: serde::Serialize>(
    call: &Call<'_>,
    committed: &Committed,
    output: T,
) -> ToolResult {
    expect_written(call, committed)?;
    write_marks(committed).stamp(&output)
}

/// Returns a note about a new id that has no known prefix.
fn prefix_note(id: &str) -> Option<String> {
    (!projects::has_known_prefix(id)).then(|| {
        format!(
            "{id} has no known prefix; by convention an id is PREFIX_NAME with one of {}.",
            projects::PREFIXES.join(", ")
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_id_prefix_is_accepted_with_a_note() {
        assert_eq!(prefix_note("web_shop"), None);
        for id in ["shop", "web_", "web-shop", "Web_shop", "tool_x"] {
            let note = prefix_note(id).unwrap();
            let begin = format!("{id} has no known prefix; by convention");
            assert!(note.starts_with(&begin) && note.contains("one of web, api,"), "{note}");
        }
    }
}
