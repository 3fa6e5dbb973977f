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
mod conditions;
mod consent;
mod documents;
mod guard;
mod health;
mod hook;
mod inbox;
mod invites;
mod limit;
mod mcp;
mod messages;
pub mod node;
mod outbox;
mod pause;
mod previews;
mod profiles;
pub mod query;
mod quota;
mod ranges;
mod readings;
mod receipts;
mod repos;
pub mod respond;
mod retention;
pub mod route_table;
mod search;
pub mod socket;
mod spool;
mod task_undo;
pub mod tasks;
pub mod third_party;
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
use axum::handler::Handler as _;
pub use bodies::BodyLimits;
pub use bootstrap::BootstrapServer;
pub use guard::Guard;
pub use limit::Limiter;
use nexus_adapter::proof;
use nexus_contract::approvals::PATH_ASK;
use nexus_contract::board::PATH_TASKS;
use nexus_contract::catalog::ToolSet;
use nexus_contract::directory::PATH_DIRECTORY;
use nexus_contract::documents::PATH_DOCUMENTS;
use nexus_contract::http::{
    Body as _, PATH_AWAY, PATH_BACKUP, PATH_CALL, PATH_CLUSTER, PATH_DIGEST, PATH_HEALTH,
    PATH_HOOK, PATH_INVITES, PATH_KEYS, PATH_LAN, PATH_LEAVE, PATH_MCP, PATH_MEMBERS, PATH_METRICS,
    PATH_NAME, PATH_PEERS, PATH_PROJECTS, PATH_QUOTA, PATH_READINGS, PATH_READY, PATH_RECEIPTS,
    PATH_STOP, PATH_TOOLS, PATH_WAIT, ToolCall,
};
use nexus_contract::inbox::{PATH_INBOX, PATH_MESSAGES};
use nexus_contract::limits::CALL_BYTES_MAX;
use nexus_contract::maintenance::PATH_RETENTION;
use nexus_contract::outbox::PATH_OUTBOX;
use nexus_contract::pause::PATH_PAUSE;
use nexus_contract::repos::{PATH_REPO_PROGRESS, PATH_REPOS};
use nexus_contract::search::PATH_SEARCH_ALL;
use nexus_contract::tokens::PATH_TOKENS;
use nexus_contract::upgrade::{PATH_ARCHIVE, PATH_PROGRAM, PATH_RESTART, PATH_ROLLOUT};
use nexus_contract::workers::{PATH_SLEEP_RISK, PATH_WORKERS};
use nexus_rt::Jobs;
use node::Node;
use route_table::{INTERNAL, Route, Routes};
pub use spool::Spool;
use third_party::coding;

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
pub fn routes(shared: Arc<Shared>) -> Router {
    let node = mcp::ThisNode { shared: Arc::clone(&shared), bearer: None };
    let mcp = mcp::Mcp::new(node, shared.set);
    api_routes().router.with_state(shared).merge(mcp_routes().router.with_state(Arc::new(mcp)))
}

/// Describes the routes of [`routes`].
pub fn listing() -> Vec<Route> {
    [mcp_routes().listing, api_routes().listing].concat()
}

fn mcp_routes() -> Routes<Arc<mcp::Mcp>> {
    Routes::default().post(
        PATH_MCP,
        mcp::post.layer(DefaultBodyLimit::max(CALL_BYTES_MAX)),
        "Serve MCP over Streamable HTTP",
    )
}

fn api_routes() -> Routes<Arc<Shared>> {
    Routes::default()
        .post(
            PATH_CALL,
            tools::call.layer(DefaultBodyLimit::max(ToolCall::BYTES_MAX)),
            "Call a tool",
        )
        .get(PATH_HOOK, hook::status, INTERNAL)
        .post(PATH_HOOK, hook::receive, "Report an agent's hook event")
        .post(PATH_WAIT, hook::wait, "Wait up to 50 seconds for a notification for an agent")
        .post(PATH_ASK, hook::ask, INTERNAL)
        .post(PATH_READINGS, readings::report, INTERNAL)
        .get(PATH_TOOLS, tools::list, "List the tools with their schemas")
        .get(PATH_PEERS, tools::peers, "List the agents (`includeOffline`, `address`)")
        .get(PATH_DIRECTORY, tools::directory, INTERNAL)
        .get(
            PATH_INBOX,
            inbox::get,
            "List the items that wait for a person (`by=person:NAME`, `visit`)",
        )
        .post(
            PATH_INBOX,
            inbox::dismiss,
            "Dismiss a warning, or deny an access request (`by`, `key`)",
        )
        .get(
            PATH_MESSAGES,
            messages::list,
            "List or search a person's direct messages (`by`, `with`, `before`, `limit`, `words`)",
        )
        .delete(
            PATH_MESSAGES,
            messages::delete,
            "Delete a person's conversation (`by`, `with`, `before`)",
        )
        .get(
            PATH_RECEIPTS,
            receipts::list,
            "List the delivery states of an agent's messages (`of`, `message`, `before`)",
        )
        .get(
            PATH_SEARCH_ALL,
            search::get,
            "Search tasks, chat, documents, projects and sessions (`words`, `in`, `room`, `limit`)",
        )
        .get(PATH_PAUSE, pause::view, "List a person's work, and whether it is paused (`by`)")
        .post(PATH_PAUSE, pause::set, "Pause or resume all of a person's work (`by`, `paused`)")
        .get(PATH_OUTBOX, outbox::list, "List the queued messages and changes")
        .delete(
            &format!("{PATH_OUTBOX}/{{id}}"),
            outbox::discard,
            "Discard a queued message or change",
        )
        .merge(node_routes())
        .merge(content_routes())
        .merge(coding::routes())
        .merge(repo_routes())
        .merge(consent::routes())
        .merge(profiles::routes())
        .merge(token_routes())
}

fn node_routes() -> Routes<Arc<Shared>> {
    Routes::default()
        .get(PATH_HEALTH, health::health, "Check that the node runs; needs no token")
        .get(
            PATH_READY,
            health::ready,
            "Check that the node can read and write (200 or 503); needs no token",
        )
        .get(
            proof::PATH,
            health::proof,
            "Prove that the node knows the token (`nonce`); needs no token",
        )
        .get(PATH_METRICS, health::metrics, "Get Prometheus metrics")
        .get(PATH_CLUSTER, cluster::view, "Get the cluster's status")
        .get(
            PATH_DIGEST,
            cluster::digest,
            "Get digests of the state, to compare nodes (`wait=INDEX`)",
        )
        .delete(&format!("{PATH_MEMBERS}/{{name}}"), cluster::remove, INTERNAL)
        .post(&format!("{PATH_MEMBERS}/{{name}}/owner"), cluster::set_owner, INTERNAL)
        .post(&format!("{PATH_MEMBERS}/{{name}}/always-on"), cluster::set_always_on, INTERNAL)
        .post(&format!("{PATH_MEMBERS}/{{name}}/replace"), cluster::replace, INTERNAL)
        .post(PATH_NAME, cluster::rename, INTERNAL)
        .post(PATH_LEAVE, cluster::leave, INTERNAL)
        .post(PATH_AWAY, cluster::begin_trip, INTERNAL)
        .delete(PATH_AWAY, cluster::end_trip, INTERNAL)
        .get(PATH_INVITES, invites::list, INTERNAL)
        .post(PATH_INVITES, invites::create, INTERNAL)
        .delete(&format!("{PATH_INVITES}/{{id}}"), invites::withdraw, INTERNAL)
        .get(PATH_WORKERS, workers::list, "List the workers")
        .post(PATH_WORKERS, workers::set, "Change this machine's worker settings")
        .get(PATH_SLEEP_RISK, workers::sleep_risk, INTERNAL)
        .get(PATH_BACKUP, backup::get, INTERNAL)
        .post(PATH_KEYS, cluster::import_keys, INTERNAL)
        .delete(PATH_LAN, invites::close_lan, INTERNAL)
        .post(PATH_STOP, health::stop, INTERNAL)
        .post(PATH_RESTART, upgrade::restart, INTERNAL)
        .get(PATH_PROGRAM, upgrade::view, INTERNAL)
        .get(PATH_ARCHIVE, upgrade::archive, INTERNAL)
        .get(PATH_ROLLOUT, upgrade::rollout, INTERNAL)
        .post(PATH_ROLLOUT, upgrade::roll_out, INTERNAL)
}

fn content_routes() -> Routes<Arc<Shared>> {
    Routes::default()
        .delete(&format!("{PATH_DOCUMENTS}/{{id}}"), documents::delete, INTERNAL)
        .get(
            &format!("{PATH_PROJECTS}/{{id}}/assets/{{name}}"),
            assets::get,
            "Download a project file",
        )
        .put(
            &format!("{PATH_PROJECTS}/{{id}}/assets/{{name}}"),
            assets::put,
            "Upload a project file",
        )
        .delete(
            &format!("{PATH_PROJECTS}/{{id}}/assets/{{name}}"),
            assets::delete,
            "Delete a project file",
        )
        .get(PATH_QUOTA, quota::view, INTERNAL)
        .put(PATH_QUOTA, quota::set, INTERNAL)
        .get(PATH_RETENTION, retention::view, INTERNAL)
        .put(PATH_RETENTION, retention::set, INTERNAL)
        .get(&format!("{PATH_TASKS}/{{id}}/diff"), tasks::diff, "Download the whole diff of a task")
        .get(
            &format!("{PATH_TASKS}/{{id}}/resolution"),
            tasks::resolution,
            "Download the changes to a task since its approval",
        )
}

fn token_routes() -> Routes<Arc<Shared>> {
    Routes::default()
        .get(PATH_TOKENS, tokens::list, "List the agent tokens (`all`)")
        .post(PATH_TOKENS, tokens::create, "Create an agent token")
        .delete(&format!("{PATH_TOKENS}/{{name}}"), tokens::revoke, "Revoke an agent token")
}

fn repo_routes() -> Routes<Arc<Shared>> {
    Routes::default()
        .get(PATH_REPOS, repos::list, "List the repositories")
        .post(PATH_REPOS, repos::add, "Add a clone on this machine, or change its settings")
        .delete(
            &format!("{PATH_REPOS}/{{name}}"),
            repos::remove,
            "Remove a repository from this machine (`by=person:NAME`)",
        )
        .post(&format!("{PATH_REPOS}/{{name}}/sync"), repos::sync, INTERNAL)
        .post(
            &format!("{PATH_REPOS}/{{name}}/check"),
            repos::check,
            "Run setup and check on the target branch, on this machine",
        )
        .post(&format!("{PATH_REPOS}/{{name}}/wait-for-origin"), repos::wait_for_origin, INTERNAL)
        .post(&format!("{PATH_REPOS}/{{name}}/push"), repos::push, INTERNAL)
        .post(&format!("{PATH_REPOS}/{{name}}/clone"), repos::prepare_clone, INTERNAL)
        .post(
            &format!("{PATH_TASKS}/{{id}}/preview"),
            previews::start,
            "Run a task's result, and serve it on this machine's loopback",
        )
        .get(&format!("{PATH_TASKS}/{{id}}/preview"), previews::get, "Get the state of a preview")
        .delete(&format!("{PATH_TASKS}/{{id}}/preview"), previews::stop, "Stop a preview")
        .post(&format!("{PATH_TASKS}/{{id}}/open"), previews::open_workspace, INTERNAL)
        .post(
            &format!("{PATH_TASKS}/{{id}}/revert"),
            task_undo::revert,
            "Queue a task that undoes a landed one (`by=person:NAME`)",
        )
        .post(
            &format!("{PATH_TASKS}/{{id}}/purge"),
            task_undo::purge,
            "Erase the work of a task that has not landed, on all machines (`by=person:NAME`)",
        )
        .get(PATH_REPO_PROGRESS, repos::progress, INTERNAL)
}
