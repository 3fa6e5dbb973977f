//! The state of a folder, as it travels: a bundle of git with one commit that has all files.
//!
//! Its parents are the commit that was checked out and one with the index, as in a stash.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::repository::{LINE_ENDS, Repository, is_id};
use super::shadow::Shadow;
use super::snapshot::{Limits, Snapshot, text};
use super::{HandoverError, Manifest, at};
use crate::git::GitError;

/// The one reference in a bundle.
const REFERENCE: &str = "refs/nexus/state";
/// The name of the bundle in its folder.
pub(super) const BUNDLE: &str = "folder.bundle";
/// What goes along of a folder that is no repository: more is hardly a project.
pub(super) const PLAIN: Limits = Limits { files: 20_000, bytes: 200_000_000 };
/// What goes along of files that are in no commit yet.
pub(super) const NEW: Limits = Limits { files: 100_000, bytes: 2_000_000_000 };

/// The file in a git directory that says what was handed over to it.
const STAGES: &str = "nexus-handover.json";
/// How many times are remembered: a folder that went through more machines is rare.
const STAGES_MAX: usize = 50;

/// What is needed to make the folder again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct State {
    /// The commit that has everything.
    pub(super) id: String,
    #[serde(flatten)]
    pub(super) files: Snapshot,
    pub(super) is_repository: bool,
    pub(super) is_sha256: bool,
    /// Whether the whole history is there; else only what the other machine lacked.
    pub(super) is_whole: bool,
    /// The commits before which the history was cut off when it was cloned.
    pub(super) shallow: Vec<String>,
    /// The addresses of other copies, by their names.
    pub(super) remotes: BTreeMap<String, String>,
    /// How the ends of lines are written.
    pub(super) settings: BTreeMap<String, String>,
    /// What the folder was when it was handed over before: whoever has that has nothing newer.
    pub(super) earlier: Vec<Stage>,
}

/// What a folder was when it was handed over.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Stage {
    pub(super) commit: Option<String>,
    #[serde(flatten)]
    pub(super) files: Snapshot,
}

/// Packs the files of the session's folder, and writes down what they are or why they stay.
///
/// Returns the bundle, which is in `scratch`.
pub(super) fn pack(
    manifest: &mut Manifest,
    known: &[String],
    scratch: &Path,
) -> Result<Option<PathBuf>, HandoverError> {
    let why = match try_pack(manifest, known, scratch) {
        Ok(None) => return Ok(Some(scratch.join(BUNDLE))),
        Ok(Some(why)) => why,
        Err(HandoverError::Git(GitError::Missing)) => "git is not installed here".to_owned(),
        Err(HandoverError::Git(error)) => return Err(HandoverError::Unpackable(error)),
        Err(error) => return Err(error),
    };
    manifest.left_out = vec![format!("all files of the folder: {why}")];
    Ok(None)
}

/// Returns why the files stay, if they do.
fn try_pack(
    manifest: &mut Manifest,
    known: &[String],
    scratch: &Path,
) -> Result<Option<String>, HandoverError> {
    let Ok(folder) = manifest.folder.canonicalize() else {
        return Ok(Some("it is not there any more".to_owned()));
    };
    let repository = Repository::find(&folder)?;
    let repository = repository.as_ref();
    let root = repository.map_or(&folder, |repository| &repository.checkout.root);
    let home = manifest.home.canonicalize().unwrap_or_else(|_| manifest.home.clone());
    if home.starts_with(root) {
        return Ok(Some("it is the user's home, or has it inside".to_owned()));
    }
    let shadow = Shadow::new(root, repository)?;
    let limits = if repository.is_some() { NEW } else { PLAIN };
    let mut left_out = Vec::new();
    let Some(snapshot) = Snapshot::take(&shadow, repository, limits, &mut left_out)? else {
        return Ok(Some(format!("{limits}, and it is no repository")));
    };
    let known = repository.map_or(Ok(Vec::new()), |repository| repository.known(known))?;
    let id = bundle(&shadow, repository, &snapshot, &known, scratch)?;
    if let Some(repository) = repository {
        left_out.extend(super::left_behind::of(repository)?);
        manifest.branch.clone_from(&repository.branch);
        manifest.commit.clone_from(&repository.commit);
    }
    manifest.state = Some(State {
        id,
        files: snapshot,
        is_repository: repository.is_some(),
        is_sha256: repository.is_some_and(Repository::is_sha256),
        is_whole: known.is_empty(),
        shallow: repository.map(Repository::shallow).unwrap_or_default(),
        remotes: repository.map(Repository::remotes).unwrap_or_default(),
        settings: repository.map(Repository::line_ends).unwrap_or_default(),
        earlier: repository.map(earlier).unwrap_or_default(),
    });
    manifest.left_out = left_out;
    manifest.root.clone_from(root);
    manifest.folder = folder;
    Ok(None)
}

/// Writes the bundle, and returns its commit.
pub(super) fn bundle(
    shadow: &Shadow,
    repository: Option<&Repository>,
    snapshot: &Snapshot,
    known: &[String],
    scratch: &Path,
) -> Result<String, HandoverError> {
    let commit = |tree: &str, parents: &[&str]| {
        let mut arguments = vec!["commit-tree", tree, "-m", "nexus"];
        arguments.extend(parents.iter().flat_map(|parent| ["-p", *parent]));
        shadow.git.run(&arguments).map(text)
    };
    let before: Vec<_> =
        repository.and_then(|repository| repository.commit.as_deref()).into_iter().collect();
    let index = commit(&snapshot.index, &before)?;
    let mut parents = before;
    parents.push(&index);
    let id = commit(&snapshot.work, &parents)?;
    shadow.git.run(&["update-ref", REFERENCE, &id])?;
    let known: Vec<_> = known.iter().map(|id| format!("^{id}")).collect();
    let bundle = scratch.join(BUNDLE);
    let Some(bundle) = bundle.to_str() else {
        return Err(HandoverError::Folder {
            folder: scratch.to_owned(),
            why: "has a name that is not UTF-8: use another data folder".to_owned(),
        });
    };
    let mut arguments = vec!["bundle", "create", "-q", bundle, REFERENCE];
    arguments.extend(known.iter().map(String::as_str));
    shadow.git.run(&arguments)?;
    Ok(id)
}

impl State {
    /// Returns whether nothing in it does more than it should: all of it becomes arguments of git,
    /// and with some settings, git starts programs.
    pub(super) fn is_sound(&self, manifest: &Manifest) -> bool {
        let ids = [&self.id, &self.files.work, &self.files.index];
        ids.into_iter().chain(&self.shallow).chain(&manifest.commit).all(|id| is_id(id))
            && !manifest.branch.iter().any(|name| name.starts_with('-'))
            && self.settings.keys().all(|name| LINE_ENDS.contains(&name.as_str()))
    }

    /// Notes in a repository that it was in this state, for when it is handed back.
    pub(super) fn remember(
        &self,
        repository: &Repository,
        manifest: &Manifest,
    ) -> Result<(), HandoverError> {
        let mut stages = self.earlier.clone();
        stages.push(Stage { commit: manifest.commit.clone(), files: self.files.clone() });
        stages.drain(..stages.len().saturating_sub(STAGES_MAX));
        let path = repository.checkout.own.join(STAGES);
        let text = serde_json::to_vec(&stages).map_err(|error| at(&path)(error.into()))?;
        fs::write(&path, text).map_err(at(&path))
    }
}

fn earlier(repository: &Repository) -> Vec<Stage> {
    let text = fs::read(repository.checkout.own.join(STAGES)).unwrap_or_default();
    serde_json::from_slice(&text).unwrap_or_default()
}
