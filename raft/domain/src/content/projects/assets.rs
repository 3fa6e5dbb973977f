//! Assets: files of a project, each with its own name.
//!
//! Unsafe characters become `_`, so two names can collide. An asset therefore remembers its
//! original name, and a file with another original name cannot replace it by accident.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use sha2::{Digest as _, Sha256};

use super::Head;
use crate::cluster::events;
use crate::content::bodies::tables::STORAGE;
use crate::content::bodies::{self, Body, Storage, UploadFor};
use crate::content::projects::tables;
use crate::content::revisions::{self, Written};
use crate::conversation::conversations;
use crate::kernel::capacity::{self, StoreKind};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Direction, Fault, Read, Store};
use crate::protocol::event::Event;
use crate::protocol::limits;
use crate::protocol::rejection::{EntityKind, Rejection};
use crate::protocol::reply::Reply;

/// An asset.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Asset {
    /// Its file name.
    #[n(0)]
    pub name: String,
    /// The content; [`crate::content::bodies::read`] loads it.
    #[n(1)]
    pub body: Body,
    /// The content's SHA-256.
    #[cbor(n(2), with = "minicbor::bytes")]
    pub sha256: [u8; 32],
    /// The upload time, in milliseconds since 1970.
    #[n(3)]
    pub updated_at: u64,
    /// The uploader.
    #[n(4)]
    pub updated_by: String,
    /// The name under which it was first uploaded, before that was cleaned; `None` if that was
    /// before nexus 0.2.
    #[n(5)]
    pub given: Option<String>,
}

impl Asset {
    /// Returns whether a name refers to this file, as its stored or its original name. A different
    /// name that is cleaned to the same one still refers to another file.
    fn has_name(&self, name: &str) -> bool {
        name == self.name || self.given.as_deref().is_none_or(|given| given == name)
    }

    /// Returns a refusal unless `name` is the name under which this file was first uploaded.
    fn collision(&self, name: &str) -> Option<Rejection> {
        let first = self.given.as_ref().unwrap_or(&self.name);
        (first != name).then(|| {
            Rejection::conflict(format!(
                "fileName: \"{name}\" would overwrite the file that was uploaded as \"{first}\", \
                 since both are stored as \"{}\"; choose another name, or replace that file by \
                 uploading under its original name or with expectedUpdatedAt or If-Match",
                self.name
            ))
        })
    }

    fn written(self) -> Written {
        Written { at: self.updated_at, by: self.updated_by, sha256: Some(self.sha256) }
    }
}

/// Returns a project's asset, if there is one. It can be asked for by the name under which it was
/// uploaded, even if that had to be cleaned.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn asset(state: &dyn Read, project: &str, name: &str) -> Result<Option<Asset>, Fault> {
    match (tables::PROJECTS.get(state, project)?, clean_name(name)) {
        (Some(head), Some(clean)) => {
            let found = tables::ASSETS.get(state, (head.number, &clean))?;
            Ok(found.filter(|asset| asset.has_name(name)))
        }
        _ => Ok(None),
    }
}

/// Returns a refusal if an upload would replace a file that has another original name, as `x_y.csv`
/// would replace `x|y.csv`.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn name_collision(
    state: &dyn Read,
    project: &str,
    name: &str,
) -> Result<Option<Rejection>, Fault> {
    Ok(asset(state, project, name)?.and_then(|asset| asset.collision(name)))
}

/// Like [`name_collision`], for a complete chunked upload.
pub(super) fn upload_collision(
    context: &Context<'_>,
    upload: u64,
) -> Result<Option<Rejection>, CommandError> {
    let upload = bodies::complete(context, upload)?;
    let UploadFor::Asset { project, name, given } = &upload.target else { return Ok(None) };
    let stored = tables::ASSETS.get(context.state, (*project, name))?;
    Ok(stored.and_then(|asset| asset.collision(given.as_ref().unwrap_or(name))))
}

/// Returns all assets of a project in the order of their names, at most 1,000; `None` if there is
/// no such project.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn assets(state: &dyn Read, project: &str) -> Result<Option<Vec<Asset>>, Fault> {
    let Some(head) = tables::PROJECTS.get(state, project)? else { return Ok(None) };
    let range = tables::ASSETS.prefix_range::<u64>(head.number);
    let rows = tables::ASSETS.rows(state, range, Direction::Forward);
    rows.map(|row| Ok(row?.1)).collect::<Result<_, Fault>>().map(Some)
}

/// Returns a file name with `_` in place of every character that is unsafe in a path; `None` if
/// nothing is left of it, or it is longer than 200 bytes.
#[must_use]
pub fn clean_name(name: &str) -> Option<String> {
    let unsafe_in_a_path = |character: char| {
        character.is_control()
            || matches!(character, '\\' | '/' | ':' | '*' | '?' | '"' | '<' | '>' | '|')
    };
    let clean = |character| if unsafe_in_a_path(character) { '_' } else { character };
    let name: String = name.chars().map(clean).collect();
    let name = name.replace("..", "_");
    let fits = (1..=limits::ASSET_NAME_BYTES_MAX).contains(&name.len());
    (fits && name != ".").then_some(name)
}

fn check_name(name: &str) -> Result<String, Rejection> {
    clean_name(name).ok_or_else(|| {
        let rule = "must have 1 to 200 bytes, and not be a single dot";
        Rejection::invalid("fileName", rule)
    })
}

/// Returns a project, or a `NotFound` refusal.
fn existing(state: &dyn Read, project: &str) -> Result<Head, CommandError> {
    let head = tables::PROJECTS.get(state, project)?;
    Ok(head.ok_or_else(|| Rejection::not_found(EntityKind::Project, project))?)
}

/// Returns the last write of the asset that a command would replace or delete, if there is one.
pub(super) fn written(
    state: &dyn Read,
    project: &str,
    name: &str,
) -> Result<Option<Written>, CommandError> {
    existing(state, project)?;
    Ok(asset(state, project, name)?.map(Asset::written))
}

/// Like [`written`], for the asset that an upload would replace.
pub(super) fn written_before(
    context: &Context<'_>,
    upload: u64,
) -> Result<Option<Written>, CommandError> {
    let upload = bodies::complete(context, upload)?;
    let UploadFor::Asset { project, name, .. } = &upload.target else { return Ok(None) };
    Ok(tables::ASSETS.get(context.state, (*project, name))?.map(Asset::written))
}

/// A file's original name and its stored name.
struct Names<'a> {
    given: Option<&'a str>,
    kept: &'a str,
}

impl Names<'_> {
    /// Returns the original name to store. A file that is replaced under its stored name keeps its
    /// original name.
    fn first_given(&self, before: Option<&Asset>) -> Option<String> {
        match before {
            Some(before) if self.given == Some(self.kept) => before.given.clone(),
            _ => self.given.map(String::from),
        }
    }
}

/// Returns the present asset with a name; if there is none, checks that there is room for a new
/// one.
fn check_slot(
    state: &dyn Read,
    head: &Head,
    names: &Names<'_>,
) -> Result<Option<Asset>, CommandError> {
    let before = tables::ASSETS.get(state, (head.number, names.kept))?;
    let is_other = |before: &Asset| names.given.is_some_and(|given| !before.has_name(given));
    if before.as_ref().is_some_and(is_other) {
        let what = format!(
            "fileName: another file has the name under which this one would be kept; choose \
             another name, or replace that file: {}",
            names.kept
        );
        return Err(Rejection::conflict(what).into());
    }
    if before.is_none() && head.assets >= limits::ASSETS_PER_PROJECT_MAX {
        let what = "fileName: the project has 1,000 assets, which is the limit; delete some first";
        return Err(Rejection::full(what).into());
    }
    if before.is_none() && bodies::storage(state)?.assets >= limits::ASSETS_MAX {
        let what = "fileName: the cluster has 20,000 assets, which is the limit; delete some first";
        return Err(Rejection::full(what).into());
    }
    Ok(before)
}

/// Checks the target of an asset upload.
pub(super) fn target(
    context: &Context<'_>,
    project: &str,
    given: &str,
) -> Result<UploadFor, CommandError> {
    let name = check_name(given)?;
    let head = existing(context.state, project)?;
    check_slot(context.state, &head, &Names { given: Some(given), kept: &name })?;
    Ok(UploadFor::Asset { project: head.number, name, given: Some(given.into()) })
}

pub(super) fn put(
    context: &mut Context<'_>,
    project: &str,
    given: &str,
    bytes: &[u8],
) -> Result<Reply, CommandError> {
    let name = check_name(given)?;
    let size = bodies::length(bytes);
    if size > limits::CHUNK_BYTES {
        let rule = "must have at most 64 KiB in one entry; upload a longer asset in chunks";
        return Err(Rejection::invalid("bytes", rule).into());
    }
    let head = existing(context.state, project)?;
    let names = Names { given: Some(given), kept: &name };
    let before = check_slot(context.state, &head, &names)?;
    let given = names.first_given(before.as_ref());
    let mut storage = bodies::storage(context.state)?;
    let freed = before.as_ref().map_or(0, |old| old.body.size);
    let room = storage.asset_room().saturating_add(freed);
    if size > room {
        return Err(bodies::asset_full("bytes", room, storage.quota).into());
    }
    let by = conversations::mark_active(context)?.id.clone();
    let body = bodies::put(context.state, &mut storage, bytes)?;
    let sha256 = Sha256::digest(bytes).into();
    let updated_at = revisions::time(context, before.as_ref().map(|before| before.updated_at));
    let asset = Asset { name, body, sha256, updated_at, updated_by: by, given };
    store_asset(context, head, before, asset, storage)
}

pub(super) fn commit(context: &mut Context<'_>, number: u64) -> Result<Reply, CommandError> {
    let upload = bodies::complete(context, number)?;
    let UploadFor::Asset { project, name, given } = &upload.target else {
        let rule = format!("must be an asset upload, but upload {number} is a text");
        return Err(Rejection::invalid("upload", rule).into());
    };
    let Some(id) = tables::PROJECT_NUMBERS.get(context.state, *project)? else {
        let project = format!("of upload {number}");
        return Err(Rejection::not_found(EntityKind::Project, project).into());
    };
    let head = existing(context.state, &id)?;
    let names = Names { given: given.as_deref(), kept: name };
    let before = check_slot(context.state, &head, &names)?;
    let given = names.first_given(before.as_ref());
    let by = conversations::mark_active(context)?.id.clone();
    bodies::close(context.state, number, &upload)?;
    let mut storage = bodies::storage(context.state)?;
    storage.asset_bytes_reserved = storage.asset_bytes_reserved.saturating_sub(upload.size);
    let asset = Asset {
        name: name.clone(),
        body: Body { number, size: upload.size },
        sha256: upload.sha256,
        updated_at: revisions::time(context, before.as_ref().map(|before| before.updated_at)),
        updated_by: by,
        given,
    };
    store_asset(context, head, before, asset, storage)
}

/// Stores an asset, and deletes the one that it replaces.
fn store_asset(
    context: &mut Context<'_>,
    mut head: Head,
    before: Option<Asset>,
    asset: Asset,
    mut storage: Storage,
) -> Result<Reply, CommandError> {
    if let Some(old) = &before {
        subtract(&mut head, &mut storage, old);
        bodies::discard(context, old.body)?;
    }
    storage.assets = storage.assets.saturating_add(1);
    storage.asset_bytes = storage.asset_bytes.saturating_add(asset.body.size);
    head.assets = head.assets.saturating_add(1);
    head.asset_bytes = head.asset_bytes.saturating_add(asset.body.size);
    head.updated_at = context.now.at;
    head.updated_by.clone_from(&asset.updated_by);
    tables::ASSETS.put(context.state, (head.number, &asset.name), &asset)?;
    save(context, &head, &storage, "project.asset", &asset.name)?;
    let before = before.map(Asset::written);
    Ok(revisions::answer(before, &asset.updated_by, Reply::Named { name: asset.name }))
}

fn subtract(head: &mut Head, storage: &mut Storage, asset: &Asset) {
    storage.assets = storage.assets.saturating_sub(1);
    storage.asset_bytes = storage.asset_bytes.saturating_sub(asset.body.size);
    head.assets = head.assets.saturating_sub(1);
    head.asset_bytes = head.asset_bytes.saturating_sub(asset.body.size);
}

/// Writes everything that follows from a change of a project's assets.
fn save(
    context: &mut Context<'_>,
    head: &Head,
    storage: &Storage,
    action: &str,
    name: &str,
) -> Result<(), Fault> {
    let id = tables::PROJECT_NUMBERS.require(context.state, head.number)?;
    STORAGE.put(context.state, (), storage)?;
    tables::PROJECTS.put(context.state, &id, head)?;
    track_count(context.state, &id, head.assets)?;
    events::record(context, action, Some(id.clone()), Some(name.into()))?;
    context.events.push(Event::Project { id });
    Ok(())
}

pub(super) fn delete(
    context: &mut Context<'_>,
    project: &str,
    given: &str,
) -> Result<Reply, CommandError> {
    let name = &check_name(given)?;
    let mut head = existing(context.state, project)?;
    let found = tables::ASSETS.get(context.state, (head.number, name))?;
    let is_meant = |asset: &Asset| asset.has_name(given);
    let Some(asset) = found.filter(is_meant) else {
        return Err(Rejection::not_found(EntityKind::Asset, name).into());
    };
    let by = conversations::mark_active(context)?.id.clone();
    let mut storage = bodies::storage(context.state)?;
    subtract(&mut head, &mut storage, &asset);
    head.updated_at = context.now.at;
    head.updated_by = by;
    tables::ASSETS.delete(context.state, (head.number, name))?;
    bodies::discard(context, asset.body)?;
    save(context, &head, &storage, "project.asset_delete", name)?;
    Ok(Reply::Done)
}

/// Records the number of a project's assets, for the warning before it has too many.
pub(crate) fn track_count(state: &mut dyn Store, project: &str, count: u64) -> Result<(), Fault> {
    capacity::track(state, StoreKind::ProjectFiles, project, count, limits::ASSETS_PER_PROJECT_MAX)
}

/// Removes the assets of a deleted project. They disappear at once, and timers delete their rows.
pub(super) fn delete_all(context: &mut Context<'_>, head: &Head) -> Result<(), Fault> {
    if head.assets == 0 {
        return Ok(());
    }
    let mut storage = bodies::storage(context.state)?;
    storage.assets = storage.assets.saturating_sub(head.assets);
    storage.asset_bytes = storage.asset_bytes.saturating_sub(head.asset_bytes);
    STORAGE.put(context.state, (), &storage)?;
    bodies::sweep_project(context, head.number)
}

pub(super) fn set_quota(context: &mut Context<'_>, bytes: u64) -> Result<Reply, CommandError> {
    if bytes > limits::ASSETS_QUOTA_MAX {
        let rule =
            "must be at most 64 GiB (68719476736 bytes), because every machine stores all assets";
        return Err(Rejection::invalid("quota", rule).into());
    }
    let mut storage = bodies::storage(context.state)?;
    if storage.quota == bytes {
        return Ok(Reply::Done);
    }
    let detail = format!("{} to {bytes} bytes of assets", storage.quota);
    storage.quota = bytes;
    STORAGE.put(context.state, (), &storage)?;
    events::record(context, "cluster.quota", None, Some(detail))?;
    Ok(Reply::Done)
}
