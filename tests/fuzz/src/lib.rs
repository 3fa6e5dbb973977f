//! Fuzz targets for the parsers of nexus. `ops/fuzz` runs them under libFuzzer.
//!
//! An input is a list of parts, separated by a line `----`. Each target's module describes its
//! parts. A target adds the checksums itself, so that mutations reach the code behind them.
//!
//! Seeds come from the fixtures of other crates, and from `seeds/TARGET/`. To keep the input of a
//! fixed bug as a regression test, put it into `findings/TARGET/`.
//! `tests/handlers/fuzz_inputs.rs` replays both.

mod archive;
mod input;
mod sandbox;
mod targets;

use std::path::Path;

use targets::{
    backups, client_config, frames, hook_input, invite_codes, session_archives, session_files,
    snapshots,
};

/// All targets. Each has the name of its file in `src/targets`, by which `ops/fuzz` finds it.
pub const TARGETS: [Target; 8] = [
    Target::new("backups", backups::run, backups::seeds),
    Target::new("client_config", client_config::run, client_config::seeds),
    Target::new("frames", frames::run, frames::seeds),
    Target::new("hook_input", hook_input::run, hook_input::seeds),
    Target::new("invite_codes", invite_codes::run, invite_codes::seeds),
    Target::new("session_archives", session_archives::run, session_archives::seeds),
    Target::new("session_files", session_files::run, session_files::seeds),
    Target::new("snapshots", snapshots::run, snapshots::seeds),
];

/// One kind of parser, with the properties that hold for every input.
#[derive(Debug, Clone, Copy)]
pub struct Target {
    /// The name on the command line of `ops/fuzz`.
    pub name: &'static str,
    run: fn(&[&[u8]]) -> bool,
    fixtures: fn(&Path) -> Vec<Vec<u8>>,
}

impl Target {
    const fn new(
        name: &'static str,
        run: fn(&[&[u8]]) -> bool,
        fixtures: fn(&Path) -> Vec<Vec<u8>>,
    ) -> Self {
        Self { name, run, fixtures }
    }

    /// Returns true if the parser accepts the input. Panics if a property is violated.
    pub fn run(&self, input: &[u8]) -> bool {
        (self.run)(&input::split(input))
    }

    /// Returns inputs that the parser accepts. `root` is the root of the checkout.
    pub fn seeds(&self, root: &Path) -> Vec<Vec<u8>> {
        [(self.fixtures)(root), self.read_inputs(&root.join("tests/fuzz/seeds"))].concat()
    }

    /// Returns the inputs of fixed bugs.
    pub fn findings(&self, root: &Path) -> Vec<Vec<u8>> {
        self.read_inputs(&root.join("tests/fuzz/findings"))
    }

    fn read_inputs(&self, folder: &Path) -> Vec<Vec<u8>> {
        sandbox::read_files(&folder.join(self.name)).into_values().collect()
    }
}
