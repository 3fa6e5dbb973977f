//! The topology: how projects relate to each other.
//!
//! Relations may form cycles, point to the project itself, or to ids without a project. A cycle is
//! walked once, a relation to itself is treated like any other, and those to missing projects are
//! listed separately.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::string::String;
use alloc::vec::Vec;

use super::{HeadView, references};
use crate::content::projects::references::Label;
use crate::content::projects::tables;
use crate::kernel::codec;
use crate::kernel::store::{Direction, Fault, Read};
use crate::protocol::command::projects::RelationKind;
use crate::protocol::limits;

/// A project as shown in lists.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Summary {
    /// Its id.
    pub id: String,
    /// Its name.
    pub name: String,
    /// The description.
    pub description: String,
    /// The time of the last change to the project or its assets, in milliseconds since 1970.
    pub updated_at: u64,
}

/// All projects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topology {
    /// The projects in the order of their ids.
    pub projects: Vec<Summary>,
    /// The number of relations between existing projects.
    pub relations: u64,
    /// The number of relations to ids without a project.
    pub dangling: u64,
}

/// A relation between two projects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Edge {
    /// The project that declares it.
    pub from: String,
    /// The project that it points to.
    pub to: String,
    /// The other project's relation to the first.
    pub kind: RelationKind,
}

/// A project's direct and indirect dependencies.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProjectGraph {
    /// The project and everything that its relations lead to, nearest first.
    pub projects: Vec<Summary>,
    /// The relations between them.
    pub edges: Vec<Edge>,
    /// Their relations to ids without a project.
    pub dangling: Vec<Edge>,
    /// True if there are more relations than the 10,000 shown.
    pub more: bool,
}

/// Returns all projects, and how many relations they have.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn topology(state: &dyn Read) -> Result<Topology, Fault> {
    let totals = tables::PROJECT_TOTALS.get(state, ())?.unwrap_or_default();
    let mut projects = Vec::new();
    for row in state.scan(tables::PROJECTS.all(), Direction::Forward) {
        let (key, value) = row?;
        projects.push(summary(tables::PROJECTS.parse(&key)?, codec::decode_value(&key, &value)?));
    }
    let relations = totals.relations.saturating_sub(totals.dangling);
    Ok(Topology { projects, relations, dangling: totals.dangling })
}

fn summary(id: String, view: HeadView<'_>) -> Summary {
    let name = view.name.into();
    let description = view.description.into();
    Summary { id, name, description, updated_at: view.updated_at }
}

/// Returns a project and everything that its outgoing relations lead to; `None` if there is no such
/// project.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn project_graph(state: &dyn Read, id: &str) -> Result<Option<ProjectGraph>, Fault> {
    let Some((start, label)) = references::find(state, id)? else { return Ok(None) };
    if !label.project {
        return Ok(None);
    }
    let mut known = BTreeMap::from([(start, label)]);
    let mut waiting = VecDeque::from([start]);
    let mut found = ProjectGraph::default();
    while let Some(source) = waiting.pop_front() {
        let from = cached_label(state, &mut known, source)?.id;
        found.projects.push(head(state, &from)?);
        for link in references::of(state, source)?.relations {
            if found.edges.len().saturating_add(found.dangling.len())
                >= limits::TOPOLOGY_RELATIONS_MAX
            {
                found.more = true;
                break;
            }
            let first = !known.contains_key(&link.target);
            let label = cached_label(state, &mut known, link.target)?;
            let to = label.id;
            let kind = link.kind;
            let edge = Edge { from: from.clone(), to, kind };
            if !label.project {
                found.dangling.push(edge);
                continue;
            }
            found.edges.push(edge);
            if first {
                waiting.push_back(link.target);
            }
        }
    }
    Ok(Some(found))
}

/// Returns a label, and caches it.
fn cached_label(
    state: &dyn Read,
    known: &mut BTreeMap<u64, Label>,
    number: u64,
) -> Result<Label, Fault> {
    if let Some(label) = known.get(&number) {
        return Ok(label.clone());
    }
    let label = tables::LABELS.require(state, number)?;
    known.insert(number, label.clone());
    Ok(label)
}

/// Returns the summary of a project that an index refers to.
fn head(state: &dyn Read, id: &str) -> Result<Summary, Fault> {
    let key = tables::PROJECTS.key(id);
    let lost = || Fault::at(&key, "an index refers to a missing row");
    let value = state.get(&key)?.ok_or_else(lost)?;
    Ok(summary(id.into(), codec::decode_value(&key, &value)?))
}
