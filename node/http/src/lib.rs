//! The HTTP API: `/api`, `/mcp`, health, and the checks and limits for requests.
//!
//! [`routes`] lists all routes. `nexus_node_web::server` serves them, together with the web UI.

pub mod assets;
mod backup;
mod bodies;
mod bootstrap;
mod cluster;
pub mod compat;
mod conditions;
mod guard;
mod health;
mod hook;
mod inbox;
mod invites;
mod limit;
mod mcp;
pub mod node;
mod query;
mod quota;
mod ranges;
mod receipts;
pub mod respond;
pub mod socket;
mod spool;
pub mod tls;
mod tokenless;
mod tools;
mod upgrade;
mod workers;

use std::sync::Arc;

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
use nexus_contract::catalog::ToolSet;
use nexus_contract::http::{
    Body as _, PATH_BACKUP, PATH_CALL, PATH_CLUSTER, PATH_DIGEST, PATH_HEALTH, PATH_HOOK,
    PATH_INVITES, PATH_LAN, PATH_MCP, PATH_MEMBERS, PATH_METRICS, PATH_PEERS, PATH_PROJECTS,
    PATH_QUOTA, PATH_READY, PATH_RECEIPTS, PATH_STOP, PATH_TOOLS, PATH_WAIT, ToolCall,
};
use nexus_contract::inbox::PATH_INBOX;
use nexus_contract::limits::CALL_BYTES_MAX;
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
pub fn routes<S: Clone + Send + Sync + 'static>(shared: Arc<Shared>) -> Router<S> {
    let mcp = mcp::Mcp::new(mcp::ThisNode(Arc::clone(&shared)), shared.set);
    let mcp = Router::new()
        .route(PATH_MCP, post(mcp::post).layer(DefaultBodyLimit::max(CALL_BYTES_MAX)))
        .with_state(Arc::new(mcp));
    Router::new()
        .merge(mcp)
        .route(PATH_CALL, post(tools::call).layer(DefaultBodyLimit::max(ToolCall::BYTES_MAX)))
        .route(PATH_HOOK, get(hook::status).post(hook::receive))
        .route(PATH_WAIT, post(hook::wait))
        .route(PATH_ASK, post(hook::ask))
        .route(PATH_TOOLS, get(tools::list))
        .route(PATH_PEERS, get(tools::peers))
        .route(PATH_INBOX, get(inbox::get))
        .route(PATH_RECEIPTS, get(receipts::list))
        .route(PATH_HEALTH, get(health::health))
        .route(PATH_READY, get(health::ready))
        .route(proof::PATH, get(health::proof))
        .route(PATH_METRICS, get(health::metrics))
        .route(PATH_CLUSTER, get(cluster::view))
        .route(PATH_DIGEST, get(cluster::digest))
        .route(&format!("{PATH_MEMBERS}/{{name}}"), delete(cluster::remove))
        .route(PATH_INVITES, get(invites::list).post(invites::create))
        .route(&format!("{PATH_INVITES}/{{id}}"), delete(invites::withdraw))
        .route(
            &format!("{PATH_PROJECTS}/{{id}}/assets/{{name}}"),
            get(assets::get).put(assets::put).delete(assets::delete),
        )
        .route(PATH_QUOTA, get(quota::view).put(quota::set))
        .route(PATH_WORKERS, get(workers::list).post(workers::set))
        .route(PATH_BACKUP, get(backup::get))
        .route(PATH_LAN, delete(invites::close_lan))
        .route(PATH_STOP, post(health::stop))
        .route(PATH_RESTART, post(upgrade::restart))
        .route(PATH_PROGRAM, get(upgrade::view))
        .route(PATH_ARCHIVE, get(upgrade::archive))
        .merge(coding::routes())
        .with_state(shared)
}
