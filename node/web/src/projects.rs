//! The pages of projects.
//!
//! A project is a name, in any case. It may have a repository, tasks, agents that work in a folder
//! of that name, and a stored manifest with notes and files. A page shows whichever of them exist.

mod graph;

use std::collections::{BTreeMap, BTreeSet};

use bytesize::ByteSize;
use maud::{Markup, html};
use nexus_contract::projects::{
    AssetEntry, GetGlobalTopology, GetGlobalTopologyInput, GetProject, GetProjectInput,
    GetProjectOutput, Manifest,
};
use nexus_contract::{ApiError, ErrorCode, Hint};
use nexus_domain::limits::{SEARCH_LIST_MAX, TASKS_LIST_MAX};
use nexus_domain::{Fault, Read, projects, repos};

use crate::address::{link, query_link};
use crate::reasons::if_generated;
use crate::strings::{layout, projects as strings, ui as words};
use crate::ui::{self, lucide};
use crate::view::View;
use crate::visit::Visit;
use crate::{agents, markdown, repositories, tasks};

/// A name under which work is done.
#[derive(Debug, Clone)]
struct WorkName {
    name: String,
    /// The target branch, if it is a repository's name.
    branch: Option<String>,
}

/// Returns the names of repositories, of workers' folders and of the newest tasks' projects, each
/// under its lower case. Tasks have no index by project, so older ones are not read.
fn work_names(state: &dyn Read) -> Result<BTreeMap<String, WorkName>, Fault> {
    let newest = nexus_domain::tasks::list(state, None, None, TASKS_LIST_MAX)?.tasks;
    let of_tasks = newest.into_iter().filter_map(|task| Some(task.workflow?.project));
    let configs = nexus_domain::tasks::worker_configs(state)?;
    let offered = configs.into_values().flat_map(|config| config.offers).map(|offer| offer.project);
    let added = repos::all(state)?
        .into_iter()
        .filter_map(|repo| Some(WorkName { name: repo.name, branch: Some(repo.target?.branch) }));
    let plain = of_tasks.chain(offered).map(|name| WorkName { name, branch: None });
    let mut names = BTreeMap::new();
    // A repository's spelling replaces the others.
    for it in plain.chain(added).filter(|it| !it.name.is_empty()) {
        names.insert(it.name.to_lowercase(), it);
    }
    Ok(names)
}

/// Returns the names that mean a stored project, in lower case: `web_shop`, its title, and `shop`.
fn aliases(id: &str, title: &str) -> [String; 3] {
    [id, title, id.split_once('_').map_or(id, |(_kind, name)| name)].map(str::to_lowercase)
}

/// A row of the list.
#[derive(Debug)]
pub(crate) struct Row {
    /// The path segment of its page.
    id: String,
    title: String,
    description: String,
    branch: Option<String>,
}

/// The projects that match a search.
#[derive(Debug)]
pub(crate) struct Listing {
    pub(crate) rows: Vec<Row>,
    /// True if more stored projects may match.
    is_full: bool,
}

impl Listing {
    /// Lists each project once, by title.
    pub(crate) fn load(state: &dyn Read, query: &str) -> Result<Self, Fault> {
        let names = work_names(state)?;
        let stored = projects::search(state, query, SEARCH_LIST_MAX)?;
        let is_full = stored.len() >= SEARCH_LIST_MAX;
        let mut merged = BTreeSet::new();
        let mut rows = Vec::new();
        for projects::Found { id, name, description } in stored {
            let alias = aliases(&id, &name).into_iter().find(|alias| names.contains_key(alias));
            let branch = alias.as_ref().and_then(|alias| names.get(alias)?.branch.clone());
            merged.extend(alias);
            rows.push(Row { id, title: name, description: if_generated(&description), branch });
        }
        let query = query.to_lowercase();
        for (key, WorkName { name, branch }) in names {
            if key.contains(&query) && !merged.contains(&key) {
                rows.push(Row {
                    id: name.clone(),
                    title: name,
                    description: String::new(),
                    branch,
                });
            }
        }
        rows.sort_by_cached_key(|row| row.title.to_lowercase());
        Ok(Self { rows, is_full })
    }
}

/// `/projects`
pub(crate) async fn list(visit: &Visit<'_>) -> Result<View, ApiError> {
    let query = visit.address.get("q").unwrap_or_default();
    let Listing { rows, is_full } = visit.read(|state| Listing::load(state, query)).await?;
    let may_add = visit.check_may_grant().is_ok();
    let next = html! {
        @if !query.is_empty() {
            a.button href="/projects" { (strings::show_all_projects()) }
        } @else if may_add {
            a.button href="/repositories#add" { (words::add_repository()) }
        } @else {
            (ui::command("nexus repo add"))
        }
    };
    let nothing =
        if query.is_empty() { strings::no_projects() } else { strings::no_matching_projects() };
    let body = html! {
        @if rows.is_empty() {
            (ui::empty(lucide::LuFolder, nothing, strings::about_projects(), &next))
        } @else {
            ul.rows.boxed.project-list { @for project in &rows { (row(project)) } }
        }
        @if is_full { p.muted.small { (strings::first_projects(SEARCH_LIST_MAX)) } }
    };
    let search = html! {
        form.project-search method="get" action="/projects" role="search" {
            input type="search" name="q" value=(query) dir="auto"
                aria-label=(strings::find_project()) placeholder=(strings::find_project());
        }
    };
    let actions = html! {
        @if may_add {
            a.button.primary href="/repositories#add" data-key="c" {
                (ui::icon(lucide::LuPlus)) (words::add_repository())
            }
        }
    };
    let view = View::new(layout::projects(), body).actions(actions);
    Ok(if rows.is_empty() && query.is_empty() { view } else { view.toolbar(search) })
}

fn row(project: &Row) -> Markup {
    let symbol = if project.branch.is_some() { lucide::LuFolderGit2 } else { lucide::LuFolder };
    html! {
        li.row id={ "project-" (ui::isolated(&project.id)) } data-row {
            (ui::icon(symbol))
            a.row-title href=(link(&["projects", &project.id])) { (ui::text(&project.title)) }
            span.row-detail {
                @if !project.description.is_empty() {
                    (ui::text(&ui::clipped(&project.description)))
                }
            }
            @if let Some(branch) = &project.branch {
                span.row-meta { (ui::chip(lucide::LuGitBranch, branch)) }
            }
        }
    }
}

/// Returns the id of the stored project that a name means.
fn stored_id(state: &dyn Read, name: &str) -> Result<Option<String>, Fault> {
    if projects::project(state, name)?.is_some() {
        return Ok(Some(name.to_owned()));
    }
    let key = name.to_lowercase();
    let found = projects::search(state, name, SEARCH_LIST_MAX)?;
    Ok(found.into_iter().find(|it| aliases(&it.id, &it.name).contains(&key)).map(|it| it.id))
}

/// `/projects/{id}`
pub(crate) async fn one(visit: &Visit<'_>, id: &str) -> Result<View, ApiError> {
    let (names, stored) =
        visit.read(|state| Ok((work_names(state)?, stored_id(state, id)?))).await?;
    let stored = match stored {
        Some(project_id) => {
            let input = GetProjectInput { project_id, include_docs: true };
            Some(visit.query::<GetProject>(&input).await?)
        }
        None => None,
    };
    let manifest = stored.as_ref().map(|stored| &stored.manifest);
    let others = manifest.into_iter().flat_map(|it| aliases(&it.id, &it.name));
    let known = std::iter::once(id.to_lowercase()).chain(others).find_map(|key| names.get(&key));
    let title = manifest.map(|it| it.name.as_str());
    let name = known.map(|it| it.name.as_str()).or(title).unwrap_or(id);
    let (repository, task_rows, agent_rows) = tokio::try_join!(
        Box::pin(visit.node().agents.repos.registry.find(name)),
        Box::pin(tasks::rows_in_project(visit, name)),
        Box::pin(agents::rows_in_project(visit, name)),
    )?;
    if stored.is_none() && known.is_none() && task_rows.is_none() && agent_rows.is_none() {
        let error = ApiError::new(ErrorCode::NotFound, strings::no_such_project(ui::clipped(id)));
        return Err(error.with_hint(Hint::List { of: nexus_contract::Listing::Projects }));
    }
    let details = match &stored {
        Some(stored) => Box::pin(details(visit, stored)).await?,
        None => html! {},
    };
    let board = query_link(&["tasks"], &[("project", name)]);
    let add =
        visit.check_may_grant().is_ok().then_some(("/repositories#add", words::add_repository()));
    let repository = repository.map(|it| repositories::card(&it, &html! {}));
    let body = html! {
        @if let Some(text) = manifest.map(|it| &it.description).filter(|it| !it.is_empty()) {
            (markdown::render(&if_generated(text)))
        }
        (section(layout::tasks(), task_rows, strings::no_tasks(), None))
        @let start = Some(("/agents#start", words::start_agent()));
        (section(layout::agents(), agent_rows, strings::no_agents(), start))
        (section(strings::repository(), repository, strings::no_repository(), add))
        (details)
    };
    let actions = html! {
        a.button.desktop-only href=(board) { (words::open_board()) }
        a.button.primary href={ (board) "#new-task" } data-key="c" {
            (ui::icon(lucide::LuPlus)) (words::new_task())
        }
    };
    Ok(View::new(title.unwrap_or(name), body)
        .parent(layout::projects(), "/projects")
        .actions(actions))
}

/// Renders a section, or one line that says it is empty, with a link to the next step.
fn section(title: &str, body: Option<Markup>, nothing: &str, next: Option<(&str, &str)>) -> Markup {
    html! {
        section.section.project-section {
            h2 { (title) }
            @if let Some(body) = body { (body) } @else {
                div.card.actions {
                    p.muted { (nothing) }
                    @if let Some((to, label)) = next { a.button.small.push href=(to) { (label) } }
                }
            }
        }
    }
}

/// Renders the files, notes, facts and relations of a stored project.
async fn details(visit: &Visit<'_>, stored: &GetProjectOutput) -> Result<Markup, ApiError> {
    let id = &stored.manifest.id;
    let input = GetGlobalTopologyInput { project_id: Some(id.clone()) };
    let topology = visit.query::<GetGlobalTopology>(&input).await?;
    let nodes = topology.nodes.unwrap_or_default();
    let edges = topology.edges.unwrap_or_default();
    let notes = stored.internal_docs.as_deref().filter(|notes| !notes.trim().is_empty());
    Ok(html! {
        @if !stored.assets.is_empty() {
            section.section #files {
                h2 { (strings::files()) }
                ul.rows.boxed { @for asset in &stored.assets { (file_row(visit, id, asset)) } }
            }
        }
        @if let Some(notes) = notes {
            section.section #notes {
                h2 { (strings::notes()) }
                div.card { (markdown::render(&if_generated(notes))) }
            }
        }
        section.section #about {
            h2 { (words::details()) }
            div.card.stack { (facts(visit, stored)) (operations(&stored.manifest)) }
        }
        @if !edges.is_empty() {
            section.section #related {
                h2 { (strings::related_projects()) }
                (graph::draw(id, &nodes, &edges))
            }
        }
    })
}

fn facts(visit: &Visit<'_>, stored: &GetProjectOutput) -> Markup {
    let manifest = &stored.manifest;
    let fact = |name: &str, value: &str| {
        html! { @if !value.is_empty() { dt { (ui::text(name)) } dd { (ui::text(value)) } } }
    };
    html! {
        dl.facts {
            (fact(strings::project_id(), &manifest.id))
            (fact(strings::built_with(), &manifest.tech_stack.join(", ")))
            (fact(strings::repository(), &manifest.repository_url))
            (fact(crate::strings::repositories::folder(), &manifest.local_path))
            @for endpoint in &manifest.endpoints {
                (fact(&endpoint.name, &format!("{} {}", endpoint.url, endpoint.description)))
            }
            dt { (strings::last_change()) }
            dd { (visit.name_of(&stored.updated_by)) " " (ui::time(&stored.last_updated)) }
        }
    }
}

fn operations(manifest: &Manifest) -> Markup {
    html! {
        @if !manifest.api_spec.is_empty() {
            details.fold #api {
                summary { (strings::operations(manifest.api_spec.len())) }
                dl.facts {
                    @for operation in &manifest.api_spec {
                        dt { (ui::text(&operation.method)) }
                        dd {
                            code { (ui::text(&operation.path)) } " " (ui::text(&operation.summary))
                        }
                    }
                }
            }
        }
    }
}

fn file_row(visit: &Visit<'_>, project: &str, file: &AssetEntry) -> Markup {
    let path = link(&["projects", project, "files", &file.file_name]);
    html! {
        li.row id=(path) data-row {
            (ui::icon(lucide::LuFile))
            a.row-title href=(path) download { (ui::text(&file.file_name)) }
            span.row-detail { (ByteSize(file.size).to_string()) }
            span.row-meta { (visit.name_of(&file.updated_by)) (ui::time(&file.last_updated)) }
        }
    }
}
