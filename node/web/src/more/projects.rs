//! The pages of projects: manifests, relations, notes and files.

use bytesize::ByteSize;
use maud::{Markup, html};
use nexus_contract::projects::{
    AssetEntry, GetGlobalTopology, GetGlobalTopologyInput, GetProject, GetProjectInput, Manifest,
    SearchProjects, SearchProjectsInput,
};
use nexus_contract::{ApiError, limits};
use nexus_node_format::to_u64;

use crate::address::link;
use crate::layout::View;
use crate::visit::Visit;
use crate::{graph, markdown, ui};

/// `/projects`
pub(crate) async fn list(visit: &Visit<'_>) -> Result<View, ApiError> {
    let query = visit.address.get("q").unwrap_or_default();
    let input = SearchProjectsInput { query: query.to_owned(), limit: limits::SEARCH_MAX };
    let found = visit.query::<SearchProjects>(&input).await?;
    let is_full = u32::try_from(found.results.len()).unwrap_or(u32::MAX) >= limits::SEARCH_MAX;
    let body = html! {
        div.head {
            h1 { "Projects" }
            form.search method="get" action="/projects" role="search" {
                input type="search" name="q" value=(query) aria-label="Find a project";
                button { "Find" }
            }
        }
        @if found.results.is_empty() {
            p.empty {
                @if query.is_empty() {
                    "No projects yet. Ask an agent to add one with the tool sync_project_assets."
                } @else {
                    "No project has " b { bdi { (query) } } " in its id, name or description."
                }
            }
        }
        ul.cards {
            @for project in &found.results {
                li id=(project.id) {
                    a.title href=(link(&["projects", &project.id])) { bdi { (project.name) } }
                    " " span.quiet { (project.id) }
                    p { bdi { (project.description) } }
                }
            }
        }
        @if is_full {
            p.quiet { "These are the first " (limits::SEARCH_MAX) ". Search to find the others." }
        }
    };
    Ok(View::new("Projects", body))
}

/// `/projects/{id}`
pub(crate) async fn one(visit: &Visit<'_>, id: &str) -> Result<View, ApiError> {
    let input = GetProjectInput { project_id: id.to_owned(), include_docs: true };
    let found = visit.query::<GetProject>(&input).await?;
    let topology = GetGlobalTopologyInput { project_id: Some(id.to_owned()) };
    let topology = visit.query::<GetGlobalTopology>(&topology).await?;
    let (nodes, edges) = (topology.nodes.unwrap_or_default(), topology.edges.unwrap_or_default());
    let manifest = &found.manifest;
    let body = html! {
        h1 { bdi { (manifest.name) } }
        p { bdi { (manifest.description) } }
        p.quiet {
            (manifest.id) " · " (visit.name_of(&found.updated_by)) " "
            (ui::time(&found.last_updated))
        }
        (facts(manifest))
        @if !edges.is_empty() {
            h2 { "Dependencies" }
            (graph::draw(id, &nodes, &edges))
        }
        (files(visit, id, &found.assets))
        @if let Some(notes) = found.internal_docs.filter(|notes| !notes.trim().is_empty()) {
            h2 { "Notes" }
            (markdown::render(&notes))
        }
    };
    Ok(View::new(manifest.name.clone(), body))
}

fn facts(manifest: &Manifest) -> Markup {
    let fact = |name: &str, value: &str| {
        html! { @if !value.is_empty() { dt { (name) } dd { (ui::user_text(value)) } } }
    };
    html! {
        dl {
            (fact("Built with", &manifest.tech_stack.join(", ")))
            (fact("Repository", &manifest.repository_url))
            (fact("Folder", &manifest.local_path))
            @for endpoint in &manifest.endpoints {
                (fact(&endpoint.name, &format!("{} {}", endpoint.url, endpoint.description)))
            }
        }
        @if !manifest.api_spec.is_empty() {
            details {
                summary { "API: " (ui::count(to_u64(manifest.api_spec.len()), "operation")) }
                div.wide {
                    table {
                        @for operation in &manifest.api_spec {
                            tr {
                                td { code { (operation.method) } } td { code { (operation.path) } }
                                td { bdi { (operation.summary) } }
                            }
                        }
                    }
                }
            }
        }
    }
}

fn files(visit: &Visit<'_>, project: &str, files: &[AssetEntry]) -> Markup {
    html! {
        @if !files.is_empty() {
            h2 { "Files" }
            div.wide {
                table {
                    thead { tr { th { "Name" } th { "Size" } th { "Changed" } } }
                    tbody {
                        @for file in files {
                            @let path = link(&["projects", project, "files", &file.file_name]);
                            tr {
                                th scope="row" {
                                    a href=(path) download { bdi { (file.file_name) } }
                                }
                                td { (ByteSize(file.size)) }
                                td {
                                    (ui::time(&file.last_updated)) " "
                                    (visit.name_of(&file.updated_by))
                                }
                            }
                        }
                    }
                }
            }
        }
    }
}
