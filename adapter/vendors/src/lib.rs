//! Support for each coding agent, behind one trait: [`Vendor`].
//!
//! Only this crate knows the files, flags and protocols of Claude Code, Codex and the others. Other
//! code asks a vendor for a capability, such as `vendor.transfer()`, and never compares names.
//! Vendors change their formats without notice, so parsers skip anything they do not understand.
//! Nothing here is async: `nexus-hook` links this crate and starts no runtime.
//!
//! | Capability | Trait | Used by |
//! | --- | --- | --- |
//! | list and parse sessions | [`sessions::SessionReader`] | `nexus_agents::sessions` |
//! | run a turn (optional) | [`driver::Driver`] | `nexus_agents::runs` |
//! | edit the agent's settings | [`install::Installer`] | `nexus install`, `nexus doctor` |
//! | hooks (optional) | [`hooks::Hooks`] | `nexus_adapter::hook`, the node |
//! | move a session (optional) | [`transfer::Transfer`] | `nexus_agents::transfer` |
//! | pass a login (optional) | [`login::Login`] | `nexus_agents::containers` |
//! | other models (optional) | [`driver::Endpoints`] | `nexus agents add` |
//!
//! # How to add an agent
//!
//! 1. Create a folder beside `example/`, a small vendor with hooks to copy from, and declare it
//!    with `mod` below. Its `mod.rs` fills in an [`Info`] and implements [`Vendor`]; `sessions.rs`
//!    and `driver.rs` implement the first two traits. For an agent with an `mcpServers` JSON
//!    file and no hooks, [`install::McpJson`] is the whole installer; with hooks,
//!    `install/hooked_json.rs` is. For an agent that loads JavaScript plugins, `plugin.rs` has the
//!    hooks and most of the installer.
//! 2. Add a line to `registry.rs`.
//!
//! That line defines the agent's `AgentKind`, and so adds it to the tool schemas, the CLI and the
//! web UI. The goldens of the contract and the tests that list all agents then show the new id.
//! Rewrite the help snapshot. An agent that speaks the Agent Client Protocol needs no driver of its
//! own: see `acp/`, and `qwen/driver.rs` for an example.
//!
//! Hooks need no state version. An agent other than Claude Code and Codex has two limits: the state
//! machine refuses its `listen` tool, and `peers` gives its `client` as `other`. Messages still
//! wake it, through [`Hooks::wake`].
//!
//! `example/` is registered in the same way, under the feature `example-vendor`. The tests in
//! `node/core/tests/example_vendor` install, run and identify it.

mod acp;
mod claude;
mod codex;
mod copilot;
mod cursor;
pub mod driver;
#[cfg(feature = "example-vendor")]
mod example;
mod gemini;
mod homes;
pub mod hooks;
pub mod install;
pub mod login;
mod opencode;
mod pi;
mod plugin;
mod qwen;
#[macro_use]
mod registry;
pub mod sessions;
pub mod transfer;
mod vendor;

use nexus_contract::agents::AgentKind;

pub use homes::{ENV_HOME, Homes};
use hooks::Hooks;
pub use vendor::{
    EnvironmentRules, Info, ProcessPattern, SharedName, TerminalPattern, Vendor, VendorRef,
};

/// Defines both views of the registry from its lines.
macro_rules! define_vendors {
    ($($(#[$gate:meta])* $folder:ident :: $vendor:ident = $name:literal,)*) => {
        /// Returns all vendors, in display order.
        pub fn all() -> impl Iterator<Item = VendorRef> + Clone {
            let vendors: [VendorRef; AgentKind::ALL.len()] = [$($(#[$gate])* &$folder::$vendor),*];
            vendors.into_iter()
        }

        /// Returns the hooks of all vendors that have them.
        ///
        /// Avoids `dyn Vendor`, whose vtable would link every parser into `nexus-hook`.
        pub fn all_hooks() -> impl Iterator<Item = &'static dyn Hooks> + Clone {
            [$($(#[$gate])* Vendor::hooks(&$folder::$vendor)),*].into_iter().flatten()
        }
    };
}

with_registry!(define_vendors);

/// Returns all vendors, and then that of the added ACP agents.
fn all_and_added() -> impl Iterator<Item = VendorRef> {
    let added: VendorRef = &acp::added::Added;
    all().chain([added])
}

/// Returns the vendor of an agent.
pub fn of(agent: AgentKind) -> Option<VendorRef> {
    all_and_added().find(|vendor| vendor.kind() == agent)
}

/// Returns whether an agent works in the sandbox of a task.
pub fn takes_sandbox(agent: AgentKind) -> bool {
    driver_of(agent).is_some_and(driver::Driver::takes_sandbox)
}

/// Returns the driver of an agent, if nexus can start it.
pub fn driver_of(agent: AgentKind) -> Option<&'static dyn driver::Driver> {
    of(agent)?.driver()
}

/// Returns true if nexus can start an agent. The others work only in their own terminals.
pub fn can_start(agent: AgentKind) -> bool {
    driver_of(agent).is_some()
}

/// Returns the hooks of an agent, if it has any.
pub fn hooks_of(agent: AgentKind) -> Option<&'static dyn Hooks> {
    hooks_by_id(agent.id())
}

/// Returns the hooks of the agent with this id, if it has any.
pub fn hooks_by_id(id: &str) -> Option<&'static dyn Hooks> {
    all_hooks().find(|hooks| hooks.info().agent.id() == id)
}

/// Returns the hooks of the agent that has this name as an MCP client, if it has any.
pub fn hooks_of_mcp_client(name: &str) -> Option<&'static dyn Hooks> {
    let name = name.to_ascii_lowercase();
    // The prefix is a whole word: `pi` does not stand for `pieces`.
    let ends_word = |rest: &str| !rest.starts_with(|letter: char| letter.is_ascii_alphabetic());
    all_hooks().find(|hooks| name.strip_prefix(hooks.info().mcp_client).is_some_and(ends_word))
}

/// Returns the agent to assume when a request names none.
pub fn default_agent() -> AgentKind {
    claude::Claude.info().kind
}

/// Returns the vendor that runs the models added with `nexus agents add`.
pub fn endpoint_host() -> VendorRef {
    &codex::Codex
}

/// Lists the display names of the vendors that have a capability, for messages.
pub fn names_with(has_capability: impl Fn(VendorRef) -> bool, separator: &str) -> String {
    let names = all().filter(|vendor| has_capability(*vendor)).map(|vendor| vendor.name());
    names.collect::<Vec<_>>().join(separator)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_vendor_has_the_id_of_its_registry_line() {
        assert_eq!(all().map(|vendor| vendor.kind()).collect::<Vec<_>>(), AgentKind::ALL);
    }

    #[test]
    fn hooks_belong_to_their_vendor() {
        for vendor in all() {
            let agent = hooks_of(vendor.kind()).map(|hooks| hooks.info().agent);
            assert_eq!(agent, vendor.hooks().map(|_| vendor.kind()));
        }
    }

    #[test]
    fn the_endpoint_host_supports_endpoints() {
        assert!(endpoint_host().endpoints().is_some());
    }
}
