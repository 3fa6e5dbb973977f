//! The SVG graph of project relations, with one column for each distance from the first project.

use std::collections::BTreeMap;

use maud::{Markup, html};
use nexus_contract::projects::{ProjectEdge, ProjectNode, RelationKind};
use nexus_text::truncate;

use crate::address::link;
use crate::strings::projects as strings;
use crate::ui;

/// The maximum number of projects in a graph.
const NODES_MAX: usize = 60;
/// The size of a project's box, and the space around it, in units of the picture.
const WIDTH: usize = 180;
const HEIGHT: usize = 34;
const COLUMN_GAP: usize = 70;
const ROW_GAP: usize = 14;
/// The number of characters that fit into a box.
const LABEL_CHARS_MAX: usize = 21;

/// The column and row of a project.
type Position = (usize, usize);

/// Draws the projects around one, with links to them.
pub(super) fn draw(first: &str, nodes: &[ProjectNode], edges: &[ProjectEdge]) -> Markup {
    let positions = positions(first, nodes, edges);
    let columns = positions.values().map(|(column, _)| column + 1).max().unwrap_or(1);
    let rows = positions.values().map(|(_, row)| row + 1).max().unwrap_or(1);
    let width = columns * (WIDTH + COLUMN_GAP);
    let height = rows * (HEIGHT + ROW_GAP);
    html! {
        div.card.project-graph tabindex="0" {
            svg width=(width) height=(height) viewBox=(format!("0 0 {width} {height}"))
                role="group" aria-label=(strings::related_projects()) {
                @for edge in edges {
                    @let ends =
                        (positions.get(edge.from.as_str()), positions.get(edge.to.as_str()));
                    @if let (Some(from), Some(to)) = ends {
                        path d=(line(*from, *to)) {
                            title { (relation(edge)) }
                        }
                    }
                }
                @for node in nodes {
                    @if let Some(position) = positions.get(node.id.as_str()) {
                        (self::node(node, *position, node.id == first))
                    }
                }
            }
        }
        @if nodes.len() > positions.len() {
            p.muted.small { (strings::partly_drawn(positions.len(), nodes.len())) }
        }
    }
}

fn node(node: &ProjectNode, (column, row): Position, is_first: bool) -> Markup {
    let x = column * (WIDTH + COLUMN_GAP);
    let y = row * (HEIGHT + ROW_GAP);
    html! {
        a href=(link(&["projects", &node.id])) {
            rect.first[is_first] x=(x) y=(y) width=(WIDTH) height=(HEIGHT) rx="5" {}
            text x=(x + 10) y=(y + 22) { (ui::isolated(&truncate(&node.name, LABEL_CHARS_MAX))) }
            title { (ui::isolated(&node.name)) " (" (node.id) ")" }
        }
    }
}

/// Assigns each project a position by its distance from the first one.
fn positions<'a>(
    first: &str,
    nodes: &'a [ProjectNode],
    edges: &[ProjectEdge],
) -> BTreeMap<&'a str, Position> {
    let mut positions = BTreeMap::new();
    let mut column: Vec<&ProjectNode> = nodes.iter().filter(|node| node.id == first).collect();
    let mut number = 0;
    while !column.is_empty() {
        for (row, node) in column.iter().enumerate() {
            if positions.len() < NODES_MAX {
                positions.insert(node.id.as_str(), (number, row));
            }
        }
        let is_next = |node: &&ProjectNode| {
            let touches = |edge: &ProjectEdge| {
                let from_here = |id: &String| column.iter().any(|near| near.id == *id);
                (edge.to == node.id && from_here(&edge.from))
                    || (edge.from == node.id && from_here(&edge.to))
            };
            !positions.contains_key(node.id.as_str()) && edges.iter().any(touches)
        };
        let next = nodes.iter().filter(is_next).collect();
        column = if positions.len() < NODES_MAX { next } else { Vec::new() };
        number += 1;
    }
    positions
}

/// Returns the SVG path between two boxes.
fn line((from_column, from_row): Position, (to_column, to_row): Position) -> String {
    let middle = |row: usize| row * (HEIGHT + ROW_GAP) + HEIGHT / 2;
    let left = |column: usize| column * (WIDTH + COLUMN_GAP);
    let y1 = middle(from_row);
    let y2 = middle(to_row);
    // An edge leaves a box on the side that faces the other box.
    let (x1, x2) = if from_column < to_column {
        (left(from_column) + WIDTH, left(to_column))
    } else if from_column > to_column {
        (left(from_column), left(to_column) + WIDTH)
    } else {
        (left(from_column) + WIDTH, left(to_column) + WIDTH)
    };
    let bend = if x1 == x2 { x1 + COLUMN_GAP / 2 } else { x1.midpoint(x2) };
    format!("M{x1} {y1} C{bend} {y1} {bend} {y2} {x2} {y2}")
}

fn relation(edge: &ProjectEdge) -> String {
    let from = ui::isolated(&edge.from);
    let to = ui::isolated(&edge.to);
    match edge.kind {
        RelationKind::Dependency => strings::depends_on(from, to),
        RelationKind::Parent => strings::belongs_to(from, to),
        RelationKind::Child => strings::contains(from, to),
        RelationKind::Related => strings::is_related_to(from, to),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(id: &str) -> ProjectNode {
        ProjectNode {
            id: id.to_owned(),
            name: format!("<{id}>"),
            summary: String::new(),
            last_active: String::new(),
        }
    }

    fn edge(from: &str, to: &str) -> ProjectEdge {
        ProjectEdge { from: from.to_owned(), to: to.to_owned(), kind: RelationKind::Dependency }
    }

    #[test]
    fn columns_follow_the_distance_from_the_root() {
        let nodes = ["a", "b", "c", "d"].map(node);
        let edges =
            [edge("a", "b"), edge("a", "c"), edge("b", "d"), edge("d", "a"), edge("c", "c")];
        let found = positions("a", &nodes, &edges);
        assert_eq!(
            found,
            BTreeMap::from([("a", (0, 0)), ("b", (1, 0)), ("c", (1, 1)), ("d", (1, 2))])
        );
        let shown = draw("a", &nodes, &edges).into_string();
        assert!(shown.contains("&lt;b&gt;") && !shown.contains("<b>"), "{shown}");
    }

    #[test]
    fn many_projects_are_not_all_drawn() {
        let nodes: Vec<_> = (0..200).map(|number| node(&format!("p{number}"))).collect();
        let edges: Vec<_> = (1..200).map(|number| edge("p0", &format!("p{number}"))).collect();
        assert_eq!(positions("p0", &nodes, &edges).len(), NODES_MAX);
        assert!(draw("p0", &nodes, &edges).into_string().contains("60 of 200 projects are drawn"));
    }
}
