//! The graph of project relations, as a result of bounded size.
//!
//! There may be 5,000 projects with descriptions of 2,000 characters, and 10,000 relations. If they
//! do not fit, descriptions are truncated first, all to the same length, because the structure
//! matters most. The result says what was omitted and where to find it.

use nexus_contract::projects::{
    GetGlobalTopologyInput, GetGlobalTopologyOutput, ProjectEdge, ProjectNode, TopologyMode,
    TopologySummary,
};
use nexus_domain::projects::{self, Edge, ProjectGraph, Summary, Topology};
use nexus_node_core::{Call, Context, ToolResult, errors};
use nexus_node_format::{time, to_u64};

use super::{LISTING, manifest};

/// The maximum size of the projects in a result, and separately of the relations.
const BYTES_MAX: usize = 1024 * 1024;
/// The estimated size of field names and timestamps for each project or relation.
const OVERHEAD_BYTES: usize = 96;

/// `get_global_topology`: a read.
pub(crate) async fn get_global_topology(
    context: &Context,
    call: &Call<'_>,
    input: GetGlobalTopologyInput,
) -> ToolResult {
    let Some(id) = &input.project_id else {
        let fresh = context.read(|view| projects::topology(view)).await?;
        let marks = context.marks(call, &fresh);
        return marks.stamp(&full_topology(fresh.value));
    };
    let fresh = context.read(|view| projects::project_graph(view, id)).await?;
    let marks = context.marks(call, &fresh);
    let Some(found) = fresh.value else {
        return Err(errors::not_found_as_of(
            &marks,
            "projectId",
            &format!("project {id}"),
            LISTING,
        ));
    };
    marks.stamp(&project_topology(found))
}

fn full_topology(topology: Topology) -> GetGlobalTopologyOutput {
    let total = topology.projects.len();
    let mut notes = Vec::new();
    let nodes = nodes(topology.projects, &mut notes);
    GetGlobalTopologyOutput {
        mode: TopologyMode::List,
        summary: Some(TopologySummary {
            total_projects: to_u64(total),
            total_edges: topology.relations,
            dangling_edges: topology.dangling,
        }),
        projects: Some(nodes.into_iter().map(|node| (node.id.clone(), node)).collect()),
        nodes: None,
        edges: None,
        dangling: None,
        note: joined_notes(&notes),
    }
}

fn project_topology(found: ProjectGraph) -> GetGlobalTopologyOutput {
    let mut notes = Vec::new();
    let nodes = nodes(found.projects, &mut notes);
    let total = found.edges.len().saturating_add(found.dangling.len());
    let mut bytes_left = BYTES_MAX;
    let edges_shown = edges(found.edges, &mut bytes_left);
    let dangling = edges(found.dangling, &mut bytes_left);
    let shown = edges_shown.len().saturating_add(dangling.len());
    if found.more || shown < total {
        notes.push(format!(
            "Only {shown} relations are shown, and there are more: ask for a project closer to \
             what you are looking for."
        ));
    }
    GetGlobalTopologyOutput {
        mode: TopologyMode::Focused,
        summary: None,
        projects: None,
        nodes: Some(nodes),
        edges: Some(edges_shown),
        dangling: Some(dangling),
        note: joined_notes(&notes),
    }
}

fn joined_notes(notes: &[String]) -> Option<String> {
    (!notes.is_empty()).then(|| notes.join(" "))
}

/// Returns as many projects as fit with their ids and names, and as much of their descriptions as
/// still fits then.
fn nodes(projects: Vec<Summary>, notes: &mut Vec<String>) -> Vec<ProjectNode> {
    let total = projects.len();
    let mut bytes_left = BYTES_MAX;
    let fits = |project: &Summary| {
        let needed = project.id.len().saturating_mul(2).saturating_add(project.name.len());
        let left_after = bytes_left.checked_sub(needed.saturating_add(OVERHEAD_BYTES));
        bytes_left = left_after.unwrap_or_default();
        left_after.is_some()
    };
    let shown: Vec<Summary> = projects.into_iter().take_while(fits).collect();
    if shown.len() < total {
        notes.push(format!(
            "{} of {total} projects are shown: search_projects finds the others.",
            shown.len()
        ));
    }
    let bytes_max = fair_share(bytes_left, shown.iter().map(|project| project.description.len()));
    if let Some(bytes_max) = bytes_max {
        notes.push(format!(
            "Summaries are cut to {bytes_max} bytes: get_project returns the whole description."
        ));
    }
    shown.into_iter().map(|project| node(project, bytes_max)).collect()
}

/// Returns the length to which each text must be cut so that all of them fit, or `None` if they fit
/// whole.
fn fair_share(bytes_left: usize, lengths: impl Iterator<Item = usize>) -> Option<usize> {
    let mut lengths: Vec<usize> = lengths.collect();
    lengths.sort_unstable();
    let mut left = bytes_left;
    let mut texts = lengths.len();
    for length in lengths {
        let share = left.checked_div(texts).unwrap_or_default();
        if length > share {
            // All the following texts are at least as long, so each gets this share.
            return Some(share);
        }
        left = left.saturating_sub(length);
        texts = texts.saturating_sub(1);
    }
    None
}

fn node(project: Summary, bytes_max: Option<usize>) -> ProjectNode {
    let mut summary = project.description;
    if let Some(bytes_max) = bytes_max {
        summary.truncate(summary.floor_char_boundary(bytes_max));
    }
    ProjectNode {
        id: project.id,
        name: project.name,
        summary,
        last_active: time::text(project.updated_at),
    }
}

fn edges(edges: Vec<Edge>, bytes_left: &mut usize) -> Vec<ProjectEdge> {
    let fits = |edge: &Edge| {
        let needed = edge.from.len().saturating_add(edge.to.len()).saturating_add(OVERHEAD_BYTES);
        let left_after = bytes_left.checked_sub(needed);
        *bytes_left = left_after.unwrap_or_default();
        left_after.is_some()
    };
    let shown = |edge: Edge| ProjectEdge {
        from: edge.from,
        to: edge.to,
        kind: manifest::from_relation_kind(edge.kind),
    };
    edges.into_iter().take_while(fits).map(shown).collect()
}

#[cfg(test)]
mod tests {
    use nexus_domain::command::projects::RelationKind;

    use super::*;

    fn project(id: String, name: usize, description: String) -> Summary {
        Summary { id, name: "n".repeat(name), description, updated_at: 0 }
    }

    #[test]
    fn long_texts_are_truncated_equally() {
        assert_eq!(fair_share(10, [3, 3, 4].into_iter()), None);
        assert_eq!(fair_share(10, [9, 1, 9].into_iter()), Some(4));
        assert_eq!(fair_share(9, [3, 4, 5].into_iter()), Some(3));
        assert_eq!(fair_share(0, [0, 0].into_iter()), None);
        assert_eq!(fair_share(0, [0, 1].into_iter()), Some(0));
        assert_eq!(fair_share(5, std::iter::empty()), None);
    }

    #[test]
    fn project_list_is_truncated_with_a_note() {
        let many = |count: usize, name: usize, description: &str| {
            let make = |at| project(format!("web_{at:04}"), name, description.to_owned());
            full_topology(Topology {
                projects: (0..count).map(make).collect(),
                relations: 7,
                dangling: 2,
            })
        };
        let whole = many(1_000, 20, &"d".repeat(200));
        assert_eq!((whole.projects.unwrap().len(), whole.note), (1_000, None));
        let cut = many(5_000, 20, &"ü".repeat(2_000));
        let note = cut.note.clone().unwrap();
        assert!(note.starts_with("Summaries are cut to ") && !note.contains("are shown"), "{note}");
        assert_eq!(cut.projects.as_ref().unwrap().len(), 5_000);
        let length = serde_json::to_string(&cut).unwrap().len();
        assert!((BYTES_MAX / 2..BYTES_MAX + 1_000).contains(&length), "{length}");
        let few = many(5_000, 800, "");
        let shown = few.projects.as_ref().unwrap().len();
        let note = few.note.clone().unwrap();
        assert!(note.starts_with(&format!("{shown} of 5000 projects are shown")), "{note}");
        assert_eq!(few.summary.unwrap().total_projects, 5_000);
        assert!(serde_json::to_string(&few).unwrap().len() < BYTES_MAX + 1_000);
    }

    #[test]
    fn relations_have_a_bounded_length_and_dangling_ones_come_last() {
        let edge = |at: usize| Edge {
            from: format!("{at:0128}"),
            to: "t".repeat(128),
            kind: RelationKind::Child,
        };
        let found = |edges: usize, dangling: usize, more: bool| {
            project_topology(ProjectGraph {
                projects: Vec::new(),
                edges: (0..edges).map(edge).collect(),
                dangling: (0..dangling).map(edge).collect(),
                more,
            })
        };
        assert_eq!(found(100, 100, false).note, None);
        let note = found(100, 0, true).note.unwrap();
        assert!(note.starts_with("Only 100 relations are shown"), "{note}");
        let cut = found(2_000, 2_000, false);
        assert_eq!(cut.edges.as_ref().unwrap().len(), 2_000);
        assert!((1..1_999).contains(&cut.dangling.as_ref().unwrap().len()));
        assert!(cut.note.is_some());
        assert!(serde_json::to_string(&cut).unwrap().len() < BYTES_MAX + 1_000);
    }
}
