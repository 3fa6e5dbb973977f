//! `nexus version`.

use std::sync::LazyLock;

use nexus_node_config::VERSION;
use nexus_rt::QUICK_BUILD_NOTICE;
use serde_json::json;

use crate::Exit;
use crate::out::Out;

/// Arguments of `nexus version`.
#[derive(Debug, clap::Args)]
pub struct VersionArgs {
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
}

/// Returns the version, followed by the notice of a quick build.
pub fn with_build() -> &'static str {
    static QUICK: LazyLock<Option<String>> =
        LazyLock::new(|| QUICK_BUILD_NOTICE.map(|notice| format!("{VERSION} ({notice})")));
    QUICK.as_deref().unwrap_or(VERSION)
}

/// Prints the version.
pub fn run(args: &VersionArgs, out: &mut Out) -> Exit {
    if args.json {
        let contract = nexus_contract::CONTRACT_VERSION;
        let build = if QUICK_BUILD_NOTICE.is_some() { "quick" } else { "optimised" };
        out.value(&json!({
            "name": "nexus", "version": VERSION, "contractVersion": contract, "build": build,
        }));
    } else {
        // `nexus upgrade` of every release compares this whole line.
        out.line(&format!("nexus {VERSION}"));
        if let Some(notice) = QUICK_BUILD_NOTICE {
            out.note(notice);
        }
    }
    Exit::Done
}
