//! Commands of projects.

use alloc::format;
use alloc::string::String;

use super::{Head, ProjectTotals, assets, check_id, manifest, references};
use crate::cluster::events;
use crate::content::bodies::{self, Body, NewUpload, UploadFor};
use crate::content::projects::manifest::{Stored, stored};
use crate::content::projects::tables;
use crate::content::revisions::{self, Written};
use crate::conversation::conversations;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Fault, Read, Store};
use crate::protocol::command::ProjectCommand;
use crate::protocol::command::projects::{Content, Manifest, Patch, UploadTarget};
use crate::protocol::event::Event;
use crate::protocol::limits;
use crate::protocol::rejection::{EntityKind, Rejection};
use crate::protocol::reply::Reply;

/// Runs a command that does not say which revision it expects to replace.
pub(crate) fn run_unconditional(
    context: &mut Context<'_>,
    command: &ProjectCommand,
) -> Result<Reply, CommandError> {
    let collision = if let ProjectCommand::PutAsset { project, name, .. } = command {
        assets::name_collision(context.state, project, name)?
    } else if let ProjectCommand::CommitAsset { upload } = command {
        assets::upload_collision(context, *upload)?
    } else {
        None
    };
    collision.map_or(Ok(()), Err)?;
    run(context, command)
}

pub(crate) fn run(
    context: &mut Context<'_>,
    command: &ProjectCommand,
) -> Result<Reply, CommandError> {
    match command {
        ProjectCommand::Sync { manifest, docs } => sync(context, manifest, docs),
        ProjectCommand::Update { id, patch } => update(context, id, patch),
        ProjectCommand::Rename { from, to } => rename(context, from, to),
        ProjectCommand::Delete { id } => delete(context, id),
        ProjectCommand::PutAsset { project, name, bytes } => {
            assets::put(context, project, name, bytes)
        }
        ProjectCommand::DeleteAsset { project, name } => assets::delete(context, project, name),
        ProjectCommand::BeginUpload { target, size, sha256 } => {
            let target = match target {
                UploadTarget::Text => UploadFor::Text,
                UploadTarget::Asset { project, name } => assets::target(context, project, name)?,
            };
            let wanted = NewUpload { target, size: *size, sha256 };
            bodies::begin(context, wanted)
        }
        ProjectCommand::UploadChunk { upload, index, bytes } => {
            bodies::chunk(context, *upload, *index, bytes)
        }
        ProjectCommand::CommitAsset { upload } => assets::commit(context, *upload),
        ProjectCommand::AbandonUpload { upload } => bodies::abandon(context, *upload),
        ProjectCommand::SetQuota { bytes } => assets::set_quota(context, *bytes),
    }
}

/// Returns the last write of the content that a command would replace or delete, if any.
pub(crate) fn written(
    context: &Context<'_>,
    command: &ProjectCommand,
) -> Result<Option<Written>, CommandError> {
    match command {
        ProjectCommand::Sync { manifest, .. } => {
            Ok(stored(context.state, &manifest.id)?.map(|before| before.written()))
        }
        ProjectCommand::Update { id, .. } | ProjectCommand::Delete { id } => {
            Ok(Some(existing(context.state, id)?.written()))
        }
        ProjectCommand::PutAsset { project, name, .. }
        | ProjectCommand::DeleteAsset { project, name } => {
            assets::written(context.state, project, name)
        }
        ProjectCommand::CommitAsset { upload } => assets::written_before(context, *upload),
        ProjectCommand::Rename { .. }
        | ProjectCommand::BeginUpload { .. }
        | ProjectCommand::UploadChunk { .. }
        | ProjectCommand::AbandonUpload { .. }
        | ProjectCommand::SetQuota { .. } => {
            let rule = "applies only to a command that replaces or deletes a text or file";
            Err(Rejection::invalid("expected", rule).into())
        }
    }
}

fn totals(state: &dyn Read) -> Result<ProjectTotals, Fault> {
    Ok(tables::PROJECT_TOTALS.get(state, ())?.unwrap_or_default())
}

/// Returns a project, or a `NotFound` refusal.
fn existing(state: &dyn Read, id: &str) -> Result<Stored, CommandError> {
    Ok(stored(state, id)?.ok_or_else(|| Rejection::not_found(EntityKind::Project, id))?)
}

fn sync(
    context: &mut Context<'_>,
    manifest: &Manifest,
    docs: &Content,
) -> Result<Reply, CommandError> {
    manifest::check("manifest", manifest)?;
    let before = stored(context.state, &manifest.id)?;
    let replaced = before.as_ref().map(|before| before.details.docs);
    let text = bodies::check_text(context, "internalDocs", docs, replaced)?;
    if before.is_none() && totals(context.state)?.projects >= limits::PROJECTS_MAX {
        let what =
            "manifest.id: the cluster has 5,000 projects, which is the limit; delete some first";
        return Err(Rejection::full(what).into());
    }
    let by = conversations::mark_active(context)?.id.clone();
    let docs = bodies::store_text(context, text, replaced)?;
    let detail = before.is_none().then(|| "new".into());
    write(context, before.as_ref(), manifest, docs, &by)?;
    events::record(context, "project.sync", Some(manifest.id.clone()), detail)?;
    context.events.push(Event::Project { id: manifest.id.clone() });
    Ok(Reply::Done)
}

/// Writes a project's rows; `before` is the present project.
fn write(
    context: &mut Context<'_>,
    before: Option<&Stored>,
    manifest: &Manifest,
    docs: Body,
    by: &str,
) -> Result<(), Fault> {
    let mut totals = totals(context.state)?;
    let mut head = match before {
        Some(before) => before.head.clone(),
        None => new_head(context.state, &mut totals, &manifest.id)?,
    };
    head.name.clone_from(&manifest.name);
    head.description.clone_from(&manifest.description);
    head.updated_at = context.now.at;
    head.updated_by = by.into();
    let created_at = before.map_or(context.now.at, |before| before.details.created_at);
    let at = revisions::time(context, before.map(|before| before.details.written_at));
    let written = Written { at, by: by.into(), sha256: None };
    let details = manifest::details(manifest, docs, created_at, written);
    tables::PROJECTS.put(context.state, &manifest.id, &head)?;
    tables::MANIFESTS.put(context.state, head.number, &details)?;
    references::save(context.state, &mut totals, head.label, manifest)?;
    tables::PROJECT_TOTALS.put(context.state, (), &totals)
}

/// Gives a new project its number and its label.
fn new_head(state: &mut dyn Store, totals: &mut ProjectTotals, id: &str) -> Result<Head, Fault> {
    totals.last_number = totals.last_number.saturating_add(1);
    totals.projects = totals.projects.saturating_add(1);
    let label = references::add_project(state, totals, id)?;
    let number = totals.last_number;
    tables::PROJECT_NUMBERS.put(state, number, &id.into())?;
    Ok(Head {
        number,
        label,
        name: String::new(),
        description: String::new(),
        assets: 0,
        asset_bytes: 0,
        updated_at: 0,
        updated_by: String::new(),
    })
}

fn update(context: &mut Context<'_>, id: &str, patch: &Patch) -> Result<Reply, CommandError> {
    if *patch == Patch::default() {
        let rule = "must give at least one manifest field other than id";
        return Err(Rejection::invalid("patch", rule).into());
    }
    let before = existing(context.state, id)?;
    let docs = before.details.docs;
    let mut manifest = before.clone().manifest(context.state, id)?;
    manifest.set(patch);
    manifest::check("patch", &manifest)?;
    let by = conversations::mark_active(context)?.id.clone();
    write(context, Some(&before), &manifest, docs, &by)?;
    events::record(context, "project.update", Some(id.into()), None)?;
    context.events.push(Event::Project { id: id.into() });
    Ok(Reply::Done)
}

fn rename(context: &mut Context<'_>, from: &str, to: &str) -> Result<Reply, CommandError> {
    let mut head = existing(context.state, from)?.head;
    check_id("newId", to)?;
    if from == to {
        return Err(Rejection::invalid("newId", "must differ from oldId").into());
    }
    if tables::PROJECTS.has(context.state, to)? {
        let what =
            format!("newId: project {to} already exists; choose another id, or delete it first");
        return Err(Rejection::conflict(what).into());
    }
    let referrers = references::find(context.state, to)?.map_or(0, |(_, label)| label.referrers);
    if referrers > limits::RENAME_REFERRERS_MAX {
        let what = format!(
            "newId: {referrers} projects already refer to {to}, and a rename can update at most \
             300; choose another id, or create a new project with this id"
        );
        return Err(Rejection::conflict(what).into());
    }
    let by = conversations::mark_active(context)?.id.clone();
    let mut totals = totals(context.state)?;
    references::rename(context.state, &mut totals, head.label, to)?;
    tables::PROJECT_TOTALS.put(context.state, (), &totals)?;
    head.updated_at = context.now.at;
    head.updated_by = by;
    tables::PROJECTS.delete(context.state, from)?;
    tables::PROJECTS.put(context.state, to, &head)?;
    assets::track_count(context.state, from, 0)?;
    assets::track_count(context.state, to, head.assets)?;
    tables::PROJECT_NUMBERS.put(context.state, head.number, &to.into())?;
    let detail = format!("from {from}");
    events::record(context, "project.rename", Some(to.into()), Some(detail))?;
    context.events.extend([from, to].map(|id| Event::Project { id: id.into() }));
    Ok(Reply::Done)
}

fn delete(context: &mut Context<'_>, id: &str) -> Result<Reply, CommandError> {
    let Stored { head, details } = existing(context.state, id)?;
    conversations::mark_active(context)?;
    let mut totals = totals(context.state)?;
    totals.projects = totals.projects.saturating_sub(1);
    references::remove_project(context.state, &mut totals, head.label)?;
    tables::PROJECT_TOTALS.put(context.state, (), &totals)?;
    tables::PROJECTS.delete(context.state, id)?;
    tables::PROJECT_NUMBERS.delete(context.state, head.number)?;
    tables::MANIFESTS.delete(context.state, head.number)?;
    bodies::drop_text(context, details.docs)?;
    assets::delete_all(context, &head)?;
    assets::track_count(context.state, id, 0)?;
    events::record(context, "project.delete", Some(id.into()), None)?;
    context.events.push(Event::Project { id: id.into() });
    Ok(Reply::Done)
}
