//! Logs that together have every command and fill every table, each for some of the families.

pub(crate) mod agents;
pub(crate) mod answers;
pub(crate) mod approvers;
mod base;
pub(crate) mod broadcasts;
pub(crate) mod bus;
pub(crate) mod changes;
mod containers;
mod documents;
mod edits;
mod file_names;
mod grants;
mod histories;
pub(crate) mod idle_runs;
pub(crate) mod keys;
pub(crate) mod meetings;
mod merges;
pub(crate) mod moderation;
mod names;
pub(crate) mod nodes;
pub(crate) mod notifications;
pub(crate) mod outcomes;
pub(crate) mod own_meetings;
pub(crate) mod owners;
pub(crate) mod ownership;
pub(crate) mod pausing;
pub(crate) mod peers;
mod permissions;
pub(crate) mod placement;
pub(crate) mod plans;
pub(crate) mod profiles;
mod projects;
pub(crate) mod repos;
pub(crate) mod reviews;
mod revisions;
mod signers;
pub(crate) mod team;
pub(crate) mod tokens;
pub(crate) mod votes;
mod work;

use nexus_domain::Entry;
use nexus_domain::command::Command;

/// A command and its caller; an empty name is a node.
type Call = (&'static str, Command);

/// Returns all logs, each with its name.
pub(crate) fn all() -> Vec<(&'static str, Vec<Entry>)> {
    vec![
        ("base", base::log()),
        ("projects", projects::log()),
        ("meetings", meetings::log()),
        ("work", work::log()),
        ("revisions", revisions::log()),
        ("signers", signers::log()),
        ("agents", agents::log()),
        ("team", team::log()),
        ("bus", bus::log()),
        ("permissions", permissions::log()),
        ("grants", grants::log()),
        ("file_names", file_names::log()),
        ("edits", edits::log()),
        ("repos", repos::log()),
        ("documents", documents::log()),
        ("checks", repos::checks_log()),
        ("notifications", notifications::log()),
        ("broadcasts", broadcasts::log()),
        ("containers", containers::log()),
        ("nodes", nodes::log()),
        ("profiles", profiles::log()),
        ("tokens", tokens::log()),
        ("own_meetings", own_meetings::log()),
        ("outcomes", outcomes::log()),
        ("moderation", moderation::log()),
        ("changes", changes::log()),
        ("approvers", approvers::log()),
        ("plans", plans::log()),
        ("histories", histories::log()),
        ("ownership", ownership::log()),
        ("answers", answers::log()),
        ("reviews", reviews::log()),
        ("placement", placement::log()),
        ("idle_runs", idle_runs::log()),
        ("votes", votes::log()),
        ("keys", keys::log()),
        ("peers", peers::log()),
        ("pausing", pausing::log()),
        ("merges", merges::log()),
        ("names", names::log()),
    ]
}
