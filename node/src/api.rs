//! The HTTP interface: the tools, the cluster, and the node's health. axum's types stay in here.
//!
//! Every request passes the guard first, every error leaves in the JSON form of [`ApiError`], and
//! if a handler panics, the answer is a 500 and the node keeps running.

pub(crate) mod assets;
mod backup;
mod bodies;
pub(crate) mod browsers;
pub(crate) mod bus;
mod cluster;
mod coding;
mod conditions;
mod guard;
mod handout;
mod health;
mod hook;
mod inbox;
mod invites;
mod limit;
mod mcp;
pub(crate) mod node;
pub(crate) mod page;
pub(crate) mod phone;
mod program;
mod query;
mod quota;
mod ranges;
mod receipts;
pub(crate) mod respond;
pub(crate) mod socket;
mod spool;
mod tokenless;
mod tools;
mod workshops;

use std::sync::Arc;

use axum::Router;
use axum::extract::DefaultBodyLimit;
use axum::routing::{delete, get, post};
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
use nexus_contract::workshops::PATH_WORKSHOPS;
use nexus_rt::Jobs;

pub(crate) use bodies::Bodies;
pub(crate) use guard::Guard;
pub(crate) use handout::Handout;
pub(crate) use limit::Limiter;
use node::Node;
pub(crate) use spool::Spool;

/// What all handlers share.
#[derive(Debug)]
pub(crate) struct Shared {
    /// The node.
    pub(crate) node: Arc<Node>,
    /// Decides which requests are let in.
    pub(crate) guard: Guard,
    /// Limits how often tools are called.
    pub(crate) limiter: Limiter,
    /// Limits hooks, which have a budget of their own, since a turn has many.
    pub(crate) hook_limiter: Limiter,
    /// Bounds the bodies of requests.
    pub(crate) bodies: Bodies,
    /// Keeps files until they are complete.
    pub(crate) spool: Spool,
    /// Hands the program out to machines that are invited.
    pub(crate) handout: Handout,
    /// The tools that `/mcp` offers.
    pub(crate) set: ToolSet,
    /// Runs what outlives a request.
    pub(crate) jobs: Jobs,
}

/// Returns the routes of the API. They are served only behind the [`Guard`].
pub(crate) fn routes<S: Clone + Send + Sync + 'static>(shared: Arc<Shared>) -> Router<S> {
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
        .route(PATH_INVITES, get(invites::list).post(invites::make))
        .route(&format!("{PATH_INVITES}/{{id}}"), delete(invites::withdraw))
        .route(
            &format!("{PATH_PROJECTS}/{{id}}/assets/{{name}}"),
            get(assets::get).put(assets::put).delete(assets::delete),
        )
        .route(PATH_QUOTA, get(quota::view).put(quota::set))
        .route(PATH_WORKSHOPS, get(workshops::list).post(workshops::set))
        .route(PATH_BACKUP, get(backup::get))
        .route(PATH_LAN, delete(invites::close_lan))
        .route(PATH_STOP, post(health::stop))
        .route(PATH_RESTART, post(program::restart))
        .route(PATH_PROGRAM, get(program::view))
        .route(PATH_ARCHIVE, get(program::archive))
        .merge(coding::routes())
        .with_state(shared)
}
