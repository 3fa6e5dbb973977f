//! The HTTP API: `/api`, `/mcp`, health, and the checks and limits for requests.
//!
//! [`routes`] lists all routes. `nexus_node_web::server` serves them, together with the web UI.
//! [`AgentServer`] serves the few that agent tokens may use, on listeners of its own.

mod agents;
pub mod assets;
mod backup;
mod bodies;
mod bootstrap;
mod cluster;
pub mod compat;
mod conditions;
mod documents;
mod guard;
mod health;
mod hook;
mod inbox;
mod invites;
mod limit;
mod mcp;
pub mod node;
mod profiles;
pub mod query;
mod quota;
mod ranges;
mod receipts;
mod repos;
pub mod respond;
mod retention;
mod search;
pub mod socket;
mod spool;
pub mod tasks;
pub mod tls;
mod tokenless;
mod tokens;
mod tools;
mod upgrade;
mod workers;

use std::sync::Arc;

pub use agents::AgentServer;
use axum::Router;
use axum::extract::DefaultBodyLimit;
use axum::routing::{delete, get, post};
pub use bodies::BodyLimits;
pub use bootstrap::BootstrapServer;
use compat::coding;
pub use guard::Guard;
pub use limit::Limiter;
use nexus_adapter::proof;
use nexus_contract::approvals::PATH_ASK;
use nexus_contract::board::PATH_TASKS;
use nexus_contract::catalog::ToolSet;
use nexus_contract::documents::PATH_DOCUMENTS;
use nexus_contract::http::{
    Body as _, PATH_BACKUP, PATH_CALL, PATH_CLUSTER, PATH_DIGEST, PATH_HEALTH, PATH_HOOK,
    PATH_INVITES, PATH_LAN, PATH_MCP, PATH_MEMBERS, PATH_METRICS, PATH_PEERS, PATH_PROJECTS,
    PATH_QUOTA, PATH_READY, PATH_RECEIPTS, PATH_STOP, PATH_TOOLS, PATH_WAIT, ToolCall,
};
use nexus_contract::inbox::PATH_INBOX;
use nexus_contract::limits::CALL_BYTES_MAX;
use nexus_contract::maintenance::PATH_RETENTION;
use nexus_contract::repos::{PATH_REPO_PROGRESS, PATH_REPOS};
use nexus_contract::search::PATH_SEARCH_ALL;
use nexus_contract::tokens::PATH_TOKENS;
use nexus_contract::upgrade::{PATH_ARCHIVE, PATH_PROGRAM, PATH_RESTART};
use nexus_contract::workers::PATH_WORKERS;
use nexus_rt::Jobs;
use node::Node;
pub use spool::Spool;

/// The state that all handlers share.
#[derive(Debug)]
pub struct Shared {
    /// The node.
    pub node: Arc<Node>,
    /// Authenticates requests.
    pub guard: Guard,
    /// Rate-limits tool calls.
    pub limiter: Limiter,
    /// Limits hooks, which have a budget of their own, since a turn has many.
    pub hook_limiter: Limiter,
    /// Limits request bodies.
    pub bodies: BodyLimits,
    /// Buffers uploaded files until they are complete.
    pub spool: Spool,
    /// Serves the binary to invited machines.
    pub bootstrap_server: BootstrapServer,
    /// The tools that `/mcp` offers.
    pub set: ToolSet,
    /// Runs work that outlives a request.
    pub jobs: Jobs,
}

/// Returns the routes of the API. They are served only behind the [`Guard`].
///
/// Each method of a route needs a comment line, from which the reference of routes is generated.
pub fn routes<S: Clone + Send + Sync + 'static>(shared: Arc<Shared>) -> Router<S> {
    let node = mcp::ThisNode { shared: Arc::clone(&shared), bearer: None };
    let mcp = mcp::Mcp::new(node, shared.set);
    let mcp = Router::new()
        // POST: Serve MCP over Streamable HTTP
        .route(PATH_MCP, post(mcp::post).layer(DefaultBodyLimit::max(CALL_BYTES_MAX)))
        .with_state(Arc::new(mcp));
    Router::new()
        .merge(mcp)
        // POST: Call a tool
        .route(PATH_CALL, post(tools::call).layer(DefaultBodyLimit::max(ToolCall::BYTES_MAX)))
        // GET: Show the status of hooks (internal)
        // POST: Report an agent's hook event
        .route(PATH_HOOK, get(hook::status).post(hook::receive))
        // POST: Wait up to 50 seconds for a notification for an agent
        .route(PATH_WAIT, post(hook::wait))
        // POST: Wait for a person's answer to an approval (internal)
        .route(PATH_ASK, post(hook::ask))
        // GET: List the tools with their schemas
        .route(PATH_TOOLS, get(tools::list))
        // GET: List the agents (`includeOffline`)
        .route(PATH_PEERS, get(tools::peers))
        // GET: List the items that wait for a person (`by=person:NAME`)
        .route(PATH_INBOX, get(inbox::get))
        // GET: List the delivery states of an agent's messages (`of`, `message`, `before`)
        .route(PATH_RECEIPTS, get(receipts::list))
        // GET: Search tasks, chat, documents, projects and sessions (`words`, `in`, `limit`)
        .route(PATH_SEARCH_ALL, get(search::get))
        // GET: Check that the node runs; needs no token
        .route(PATH_HEALTH, get(health::health))
        // GET: Check that the node can read and write (200 or 503); needs no token
        .route(PATH_READY, get(health::ready))
        // GET: Prove that the node knows the token (`nonce`); needs no token
        .route(proof::PATH, get(health::proof))
        // GET: Get Prometheus metrics
        .route(PATH_METRICS, get(health::metrics))
        // GET: Get the cluster's status
        .route(PATH_CLUSTER, get(cluster::view))
        // GET: Get digests of the state, to compare nodes (`wait=INDEX`)
        .route(PATH_DIGEST, get(cluster::digest))
        // DELETE: Remove a machine (internal)
        .route(&format!("{PATH_MEMBERS}/{{name}}"), delete(cluster::remove))
        // GET: List invites (internal)
        // POST: Create an invite (internal)
        .route(PATH_INVITES, get(invites::list).post(invites::create))
        // DELETE: Revoke an invite (internal)
        .route(&format!("{PATH_INVITES}/{{id}}"), delete(invites::withdraw))
        // DELETE: Delete a document (internal)
        .route(&format!("{PATH_DOCUMENTS}/{{id}}"), delete(documents::delete))
        // GET: Download a project file
        // PUT: Upload a project file
        // DELETE: Delete a project file
        .route(
            &format!("{PATH_PROJECTS}/{{id}}/assets/{{name}}"),
            get(assets::get).put(assets::put).delete(assets::delete),
        )
        // GET: Get the quota for project files (internal)
        // PUT: Set the quota (internal)
        .route(PATH_QUOTA, get(quota::view).put(quota::set))
        // GET: Get the retention periods (internal)
        // PUT: Set or preview them (internal)
        .route(PATH_RETENTION, get(retention::view).put(retention::set))
        // GET: Download the whole diff of a task
        .route(&format!("{PATH_TASKS}/{{id}}/diff"), get(tasks::diff))
        // GET: List the workers
        // POST: Change this machine's worker settings
        .route(PATH_WORKERS, get(workers::list).post(workers::set))
        // GET: Download a backup (internal)
        .route(PATH_BACKUP, get(backup::get))
        // DELETE: Stop listening on the LAN (internal)
        .route(PATH_LAN, delete(invites::close_lan))
        // POST: Stop the node (internal)
        .route(PATH_STOP, post(health::stop))
        // POST: Restart the node (internal)
        .route(PATH_RESTART, post(upgrade::restart))
        // GET: Look for a newer binary in the cluster (internal)
        .route(PATH_PROGRAM, get(upgrade::view))
        // GET: Download another machine's binary (internal)
        .route(PATH_ARCHIVE, get(upgrade::archive))
        .merge(coding::routes())
        .merge(repo_routes())
        .merge(profiles::routes())
        .merge(token_routes())
        .with_state(shared)
}

fn token_routes() -> Router<Arc<Shared>> {
    Router::new()
        // GET: List the agent tokens (`all`)
        // POST: Create an agent token
        .route(PATH_TOKENS, get(tokens::list).post(tokens::create))
        // DELETE: Revoke an agent token
        .route(&format!("{PATH_TOKENS}/{{name}}"), delete(tokens::revoke))
}

fn repo_routes() -> Router<Arc<Shared>> {
    Router::new()
        // GET: List the repositories
        // POST: Add a clone on this machine, or change its settings
        .route(PATH_REPOS, get(repos::list).post(repos::add))
        // DELETE: Remove a repository from this machine (`by=person:NAME`)
        .route(&format!("{PATH_REPOS}/{{name}}"), delete(repos::remove))
        // POST: Update this machine's copy of a repository (internal)
        .route(&format!("{PATH_REPOS}/{{name}}/sync"), post(repos::sync))
        // POST: Run setup and check on the target branch, on this machine
        .route(&format!("{PATH_REPOS}/{{name}}/check"), post(repos::check))
        // POST: Wait for a due push to origin (internal)
        .route(&format!("{PATH_REPOS}/{{name}}/wait-for-origin"), post(repos::wait_for_origin))
        // POST: Move a branch that git has pushed (internal)
        .route(&format!("{PATH_REPOS}/{{name}}/push"), post(repos::push))
        // POST: Fetch a repository, so that git can clone it (internal)
        .route(&format!("{PATH_REPOS}/{{name}}/clone"), post(repos::prepare_clone))
        // GET: Get the progress of adding or cloning a repository (internal)
        .route(PATH_REPO_PROGRESS, get(repos::progress))
}
