//! Gives a workspace what builds read from an ordinary clone: its tags, and the address of origin.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use nexus_git::{GitError, at, files};
use nexus_ids::CommitId;

use super::Workspace;
use super::pulls::FETCHED;
use crate::repos::CloneFacts;

impl Workspace {
    /// Copies the tags of `commit` and its ancestors into the agent's new git directory. Other
    /// machines' clones add what the owner's lacks.
    pub(super) fn copy_clone_refs(&self, commit: &CommitId) -> Result<(), GitError> {
        let own = CloneFacts::read(&self.owner, &self.replica, commit)?;
        let others = self.replica.clone_facts();
        if let Some(url) = [&own].into_iter().chain(&others).find_map(|it| it.origin.as_ref()) {
            self.add_origin(url)?;
        }
        self.add_annotations(0, &own)?;
        let mut tags = BTreeMap::from_iter(own.tags.iter().map(|tag| (&tag.name, &tag.id)));
        let mut history = None;
        for (number, other) in (1..).zip(&others) {
            let mut new =
                Vec::from_iter(other.tags.iter().filter(|it| !tags.contains_key(&it.name)));
            if new.is_empty() {
                continue;
            } else if history.is_none() {
                history = Some(self.replica.git().text(&["rev-list", commit, "--"])?);
            }
            let ancestors = BTreeSet::from_iter(history.iter().flat_map(|it| it.lines()));
            new.retain(|tag| ancestors.contains(tag.commit.as_str()));
            // Another machine's damaged pack must not cost the owner's tags.
            if !new.is_empty() && self.add_annotations(number, other).is_ok() {
                tags.extend(new.into_iter().map(|tag| (&tag.name, &tag.id)));
            }
        }
        if tags.is_empty() {
            return Ok(());
        }
        let lines = Vec::from_iter(tags.iter().map(|(name, id)| format!("{id} {name}")));
        self.agent().write("packed-refs", &lines.join("\n"))
    }

    fn add_origin(&self, url: &str) -> Result<(), GitError> {
        let agent = self.agent();
        let config = agent.directory().join("config");
        let url = url.replace('\\', "\\\\").replace('"', "\\\"");
        // Only reviewed work may reach origin.
        let remote = format!(
            "[remote \"origin\"]\n\turl = \"{url}\"\n\tpushurl = /nexus/pushes-after-the-review\
             \n\tfetch = +refs/heads/*:{FETCHED}/*\n[core]\n\tlogAllRefUpdates = true"
        );
        agent.write("config", &(fs::read_to_string(&config).map_err(at(&config))? + &remote))
    }

    fn add_annotations(&self, number: usize, facts: &CloneFacts) -> Result<(), GitError> {
        if facts.pack.is_empty() {
            return Ok(());
        }
        let name = format!(".git/objects/pack/pack-tags-{number}.pack");
        files::write(self.folder(), &name, &facts.pack)?;
        self.private.git().run(&["index-pack", &name]).map(drop)
    }
}
