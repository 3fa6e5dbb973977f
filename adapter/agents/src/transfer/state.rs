//! The state of a folder in an archive: a git bundle with one commit that has all files.
//!
//! As in a stash, that commit's parents are HEAD and a commit of the index.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use nexus_git::GitError;
use serde::{Deserialize, Serialize};

use super::repository::{LINE_ENDING_SETTINGS, Repository, is_id};
use super::shadow::Shadow;
use super::snapshot::{Limits, Snapshot, text};
use super::{Manifest, MoveError, at};

/// The only reference in a bundle.
const REFERENCE: &str = "refs/nexus/state";
/// The name of the bundle in its folder.
pub(super) const BUNDLE: &str = "folder.bundle";
/// Limits for a folder that is not a repository. A larger one is unlikely to be a project.
pub(super) const PLAIN_FOLDER_LIMITS: Limits = Limits { files: 20_000, bytes: 200_000_000 };
/// Limits for the untracked files of a repository.
pub(super) const UNTRACKED_LIMITS: Limits = Limits { files: 100_000, bytes: 2_000_000_000 };

/// The file in a git directory that records the states it has received.
const PAST_STATES_FILE: &str = "nexus-handover.json";
/// Number of states that are recorded. A folder is rarely moved more often.
const PAST_STATES_MAX: usize = 50;

/// The data needed to recreate a folder.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct State {
    /// The commit that has all files.
    pub(super) id: String,
    #[serde(flatten)]
    pub(super) files: Snapshot,
    pub(super) is_repository: bool,
    pub(super) is_sha256: bool,
    /// True if the bundle has the whole history, not only the commits that the target lacked.
    pub(super) is_whole: bool,
    /// The boundary commits of a shallow clone.
    pub(super) shallow: Vec<String>,
    /// The URLs of the remotes, by name.
    pub(super) remotes: BTreeMap<String, String>,
    /// The line-ending settings.
    pub(super) settings: BTreeMap<String, String>,
    /// The folder's states at earlier moves. A target in one of them has no newer work.
    pub(super) earlier: Vec<PastState>,
}

/// The state of a folder at an earlier move.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PastState {
    pub(super) commit: Option<String>,
    #[serde(flatten)]
    pub(super) files: Snapshot,
}

/// Packs the files of the session's folder. The manifest gets their state, or the reason why they
/// stay behind.
///
/// Returns the bundle, which is in `scratch`.
pub(super) fn pack(
    manifest: &mut Manifest,
    known: &[String],
    scratch: &Path,
) -> Result<Option<PathBuf>, MoveError> {
    let why = match try_pack(manifest, known, scratch) {
        Ok(None) => return Ok(Some(scratch.join(BUNDLE))),
        Ok(Some(why)) => why,
        Err(MoveError::Git(GitError::Missing)) => "git is not installed here".to_owned(),
        Err(MoveError::Git(error)) => return Err(MoveError::Unpackable(error)),
        Err(error) => return Err(error),
    };
    manifest.left_out = vec![format!("all files of the folder: {why}")];
    Ok(None)
}

/// Returns the reason if the files stay behind.
fn try_pack(
    manifest: &mut Manifest,
    known: &[String],
    scratch: &Path,
) -> Result<Option<String>, MoveError> {
    let Ok(folder) = manifest.folder.canonicalize() else {
        return Ok(Some("the folder no longer exists".to_owned()));
    };
    let repository = Repository::find(&folder)?;
    let repository = repository.as_ref();
    let root = repository.map_or(&folder, |repository| &repository.checkout.root);
    let home = manifest.home.canonicalize().unwrap_or_else(|_| manifest.home.clone());
    if home.starts_with(root) {
        return Ok(Some("the folder is or contains the user's home folder".to_owned()));
    }
    let shadow = Shadow::new(root, repository)?;
    let limits = if repository.is_some() { UNTRACKED_LIMITS } else { PLAIN_FOLDER_LIMITS };
    let mut left_out = Vec::new();
    let Some(snapshot) = Snapshot::take(&shadow, repository, limits, &mut left_out)? else {
        return Ok(Some(format!("{limits}, and the folder is not a git repository")));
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
        settings: repository.map(Repository::line_ending_settings).unwrap_or_default(),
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
) -> Result<String, MoveError> {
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
        return Err(MoveError::Folder {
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
    /// Validates the values. They become arguments of git, and some settings make git run programs.
    pub(super) fn is_valid(&self, manifest: &Manifest) -> bool {
        let ids = [&self.id, &self.files.work, &self.files.index];
        ids.into_iter().chain(&self.shallow).chain(&manifest.commit).all(|id| is_id(id))
            && !manifest.branch.iter().any(|name| name.starts_with('-'))
            && self.settings.keys().all(|name| LINE_ENDING_SETTINGS.contains(&name.as_str()))
    }

    /// Records this state in the repository, so that a later move back can recognise it.
    pub(super) fn remember(
        &self,
        repository: &Repository,
        manifest: &Manifest,
    ) -> Result<(), MoveError> {
        let mut states = self.earlier.clone();
        states.push(PastState { commit: manifest.commit.clone(), files: self.files.clone() });
        states.drain(..states.len().saturating_sub(PAST_STATES_MAX));
        let path = repository.checkout.own.join(PAST_STATES_FILE);
        let text = serde_json::to_vec(&states).map_err(|error| at(&path)(error.into()))?;
        fs::write(&path, text).map_err(at(&path))
    }
}

fn earlier(repository: &Repository) -> Vec<PastState> {
    let text = fs::read(repository.checkout.own.join(PAST_STATES_FILE)).unwrap_or_default();
    serde_json::from_slice(&text).unwrap_or_default()
}
