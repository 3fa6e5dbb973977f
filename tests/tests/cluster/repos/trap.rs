//! Holds a machine at a chosen step: in a check, a merge driver, a hook or `gh`.

use std::path::PathBuf;

use nexus_tests::process::TIMEOUT;
use nexus_tests::repos::{Team, write_file, write_script};
use nexus_tests::wait;

/// The first run after the trap was armed records its machine, and blocks. Others succeed at once.
const SCRIPT: &str = r#"#!/bin/sh
here=$(dirname "$0")
mv "$here/armed" "$here/taken" 2>/dev/null || exit 0
echo "${HOME##*/}" > "$here/taken" && mv "$here/taken" "$here/caught"
while [ -e "$here/caught" ]; do sleep 0.1; done
"#;

/// A command that blocks once, when the test wants it to.
pub(super) struct Trap {
    folder: PathBuf,
}

impl Trap {
    pub(super) fn new(team: &Team, name: &str) -> Self {
        let folder = team.folder().join("traps").join(name);
        write_script(&folder.join("run"), SCRIPT);
        Self { folder }
    }

    /// Returns the command, for a shell.
    pub(super) fn command(&self) -> String {
        format!("'{}'", self.folder.join("run").display())
    }

    /// Makes the next run block.
    pub(super) fn arm(&self) {
        write_file(&self.folder.join("armed"), "");
    }

    /// Returns whether a run blocks.
    pub(super) fn has_caught(&self) -> bool {
        self.folder.join("caught").exists()
    }

    /// Waits until a run blocks, and returns the position of its machine.
    pub(super) async fn caught(&self) -> usize {
        let file = self.folder.join("caught");
        wait::file(&file, TIMEOUT).await;
        Team::position(std::fs::read_to_string(file).unwrap().trim())
    }

    /// Lets the blocked run succeed.
    pub(super) fn release(&self) {
        std::fs::remove_file(self.folder.join("caught")).unwrap();
    }
}
