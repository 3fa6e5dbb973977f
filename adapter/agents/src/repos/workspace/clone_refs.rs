//! Gives a workspace what builds read from an ordinary clone: its tags, and the address of origin.

use std::fs;

use nexus_git::{GitError, at, quoted};
use nexus_ids::CommitId;

use super::Workspace;
use super::pulls::FETCHED;
use crate::sandbox::without_credentials;

impl Workspace {
    /// Copies the owner's tags of `commit` and its ancestors into the agent's new git directory.
    pub(super) fn copy_clone_refs(&self, commit: &CommitId) -> Result<(), GitError> {
        let (agent, objects) = (self.agent(), self.private.directory.join("objects"));
        let owner = self.owner.git().env("GIT_ALTERNATE_OBJECT_DIRECTORIES", quoted(&objects));
        if let Some(url) = owner.line(&["config", "--get", "remote.origin.url"])? {
            let config = agent.directory().join("config");
            let url = if url.starts_with("http") { without_credentials(&url) } else { url };
            let url = url.replace('\\', "\\\\").replace('"', "\\\"");
            // Only reviewed work may reach origin.
            let remote = format!(
                "[remote \"origin\"]\n\turl = \"{url}\"\n\tpushurl = /nexus/pushes-after-the-review\
                 \n\tfetch = +refs/heads/*:{FETCHED}/*\n[core]\n\tlogAllRefUpdates = true"
            );
            agent
                .write("config", &(fs::read_to_string(&config).map_err(at(&config))? + &remote))?;
        }
        let format = "--format=%(objectname) %(refname)";
        let tags = owner.text(&["for-each-ref", "--merged", commit, format, "refs/tags"])?;
        let ids = tags.lines().filter_map(|line| line.split(' ').next());
        let ids: String = ids.flat_map(|id| [id, "\n"]).collect();
        if ids.is_empty() {
            return Ok(());
        }
        let pack = owner.run_with_input(&["pack-objects", "-q", "--stdout"], ids.as_bytes())?;
        let name = ".git/objects/pack/pack-tags.pack";
        nexus_git::files::write(self.folder(), name, &pack)?;
        self.private.git().run(&["index-pack", name])?;
        agent.write("packed-refs", &tags)
    }
}
