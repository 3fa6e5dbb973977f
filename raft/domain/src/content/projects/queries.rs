//! Queries about projects.

use alloc::string::String;
use alloc::vec::Vec;

use super::HeadView;
use crate::content::bodies::{self, Body};
use crate::content::projects::manifest::{Stored, stored};
use crate::content::projects::tables;
use crate::kernel::codec;
use crate::kernel::store::{Direction, Fault, Read};
use crate::protocol::command::projects::Manifest;
use crate::protocol::limits;

/// A project.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Project {
    /// Its manifest.
    pub manifest: Manifest,
    /// Its internal notes; [`internal_docs`] loads the text.
    pub docs: Body,
    /// The number of assets; [`super::assets()`] lists them.
    pub assets: u64,
    /// The total size of the assets, in bytes.
    pub asset_bytes: u64,
    /// The creation time, in milliseconds since 1970.
    pub created_at: u64,
    /// The time of the last write to the manifest or notes.
    pub updated_at: u64,
    /// The author of that write.
    pub updated_by: String,
}

/// Returns a project without its notes.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn project(state: &dyn Read, id: &str) -> Result<Option<Project>, Fault> {
    let Some(stored) = stored(state, id)? else { return Ok(None) };
    let written = stored.written();
    let Stored { head, details } = stored;
    Ok(Some(Project {
        docs: details.docs,
        assets: head.assets,
        asset_bytes: head.asset_bytes,
        created_at: details.created_at,
        updated_at: written.at,
        updated_by: written.by,
        manifest: Stored { head, details }.manifest(state, id)?,
    }))
}

/// Returns a project's internal notes.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn internal_docs(state: &dyn Read, id: &str) -> Result<Option<String>, Fault> {
    match stored(state, id)? {
        Some(stored) => bodies::text(state, stored.details.docs).map(Some),
        None => Ok(None),
    }
}

/// A project that a search found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    /// Its id.
    pub id: String,
    /// Its name.
    pub name: String,
    /// The description.
    pub description: String,
}

/// Returns the ids of all projects, in order.
pub fn ids(state: &dyn Read) -> impl Iterator<Item = Result<String, Fault>> {
    tables::PROJECTS.keys(state, tables::PROJECTS.all(), Direction::Forward)
}

/// Returns projects whose id, name or description contains a text, ignoring case, in the order of
/// their ids: at most `limit` and 200.
///
/// It reads each project's head at most once.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn search(state: &dyn Read, query: &str, limit: usize) -> Result<Vec<Found>, Fault> {
    let wanted = query.to_lowercase();
    let limit = limit.min(limits::SEARCH_LIST_MAX);
    let mut found = Vec::new();
    for row in state.scan(tables::PROJECTS.all(), Direction::Forward) {
        if found.len() >= limit {
            break;
        }
        let (key, value) = row?;
        let view: HeadView<'_> = codec::decode_value(&key, &value)?;
        let id = tables::PROJECTS.parse(&key)?;
        let texts = [id.as_str(), view.name, view.description];
        if texts.iter().any(|text| text.to_lowercase().contains(&wanted)) {
            let name = view.name.into();
            let description = view.description.into();
            found.push(Found { id, name, description });
        }
    }
    Ok(found)
}
