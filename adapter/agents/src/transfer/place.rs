//! Places an archive: everything is staged beside its destination, and renamed at the end.

use std::fs;
use std::io::ErrorKind;
use std::path::{Component, Path, PathBuf};

use nexus_git::GitError;
use nexus_git::preserve::SetAside;
use nexus_vendors::Homes;
use nexus_vendors::sessions::files::is_id;
use nexus_vendors::transfer::Merge;

use super::destinations::Destinations;
use super::new_folder::{StagedFolder, is_empty_folder};
use super::repository::Repository;
use super::shadow::Shadow;
use super::snapshot::Snapshot;
use super::state::{BUNDLE, PLAIN_FOLDER_LIMITS, State};
use super::update::RepositoryUpdate;
use super::{Manifest, MoveError, Placed, StagedPath, at, damaged, rules, scratch};

/// The number of files that an error names.
const NAMED_FILES_MAX: usize = 3;

/// The change to the target folder.
enum Step {
    /// None: the folder is up to date.
    Done,
    /// A new folder is moved into place.
    Create(StagedFolder),
    /// A repository is advanced.
    Update(Box<RepositoryUpdate>),
}

/// Places the files of a manifest. `unpack` writes each of them to the path that it is given.
pub(super) fn place(
    manifest: Manifest,
    unpack: impl FnOnce(&Manifest, StagedPath<'_>) -> Result<(), MoveError>,
    homes: &Homes,
    folder: Option<&Path>,
    aside: &Path,
) -> Result<Placed, MoveError> {
    let root = root(&manifest, homes, folder)?;
    let below = manifest.folder.strip_prefix(&manifest.root).unwrap_or(Path::new(""));
    if !is_id(&manifest.session) || !is_plain(below) || !root.is_absolute() {
        return Err(damaged("its session id or folder is invalid"));
    }
    let folder = if below.as_os_str().is_empty() { root.clone() } else { root.join(below) };
    let (transfer, home) = rules(homes, manifest.agent)?;
    transfer.check_closed(home, &manifest.session)?;
    let files = Destinations::new((transfer, home), &manifest, &folder)?;
    fs::create_dir_all(&files.store).map_err(at(&files.store))?;
    let scratch = scratch(&files.store)?;
    let staged_path = |name: &str| {
        let target = files.targets.binary_search_by(|(file, _)| file.as_str().cmp(name));
        let packed = if name.ends_with(".zst") { ".zst" } else { "" };
        scratch.path().join(target.map_or(BUNDLE.to_owned(), |target| format!("{target}{packed}")))
    };
    unpack(&manifest, &staged_path)?;
    let Merge { superfluous, diverged, unchanged, updates } =
        files.merge((transfer, home), &manifest.session, staged_path)?;
    let step = match &manifest.state {
        Some(state) => step(&manifest, state, &root, scratch.path())?,
        None => Step::Done,
    };
    // No existing file has changed so far. The steps that can still fail come first.
    files.make_folders()?;
    let mut kept = SetAside::new(aside);
    // Files beside the session, such as those of its subagents, are replaced too.
    let replaced = files.targets.iter().filter(|(name, target)| {
        let is_handled =
            *target == files.main.1 || diverged.contains(target) || unchanged.contains(target);
        !is_handled && would_lose(target, &staged_path(name))
    });
    for (file, number) in diverged.iter().chain(replaced.map(|(_, target)| target)).zip(1..) {
        let name = format!("{number}-{}", file.file_name().unwrap_or_default().display());
        kept.copy(file, Path::new(&name))?;
    }
    let notes = match step {
        Step::Done => Vec::new(),
        Step::Create(staged) => staged.finish(&root).map(|()| Vec::new())?,
        Step::Update(update) => update.finish(&mut SetAside::new(&aside.join("files")))?,
    };
    if let (Some(state), Some(repository)) = (&manifest.state, repository_at(&root)?) {
        state.remember(&repository, &manifest)?;
    }
    // An ignored or empty folder is not transferred, but the agent has to start there.
    fs::create_dir_all(&folder).map_err(at(&folder))?;
    for (name, target) in files.targets.iter().filter(|(_, target)| !unchanged.contains(target)) {
        fs::rename(staged_path(name), target).map_err(at(target))?;
    }
    updates.iter().try_for_each(|update| update.apply())?;
    for file in superfluous {
        fs::remove_file(&file).map_err(at(&file))?;
    }
    let Manifest { agent, session, left_out, .. } = manifest;
    let file = files.main.1;
    let set_aside = kept.used();
    Ok(Placed { agent, session, folder, root, file, set_aside, notes, left_out })
}

/// Returns the folder into which the files go.
pub(super) fn root(
    manifest: &Manifest,
    homes: &Homes,
    folder: Option<&Path>,
) -> Result<PathBuf, MoveError> {
    Ok(real(&match folder {
        Some(folder) => std::path::absolute(folder).map_err(at(folder))?,
        None => destination(&manifest.root, &manifest.home, &homes.user),
    }))
}

/// Returns whether the file `old` exists and has content that `new` does not begin with.
fn would_lose(old: &Path, new: &Path) -> bool {
    let is_prefix = || Some(fs::read(new).ok()?.starts_with(&fs::read(old).ok()?));
    old.is_file() && is_prefix() != Some(true)
}

/// Maps a folder of another machine to a local path, relative to the home if it is inside it.
pub(super) fn destination(root: &Path, home: &Path, here: &Path) -> PathBuf {
    match root.strip_prefix(home) {
        Ok(below) if below.as_os_str().is_empty() => here.to_owned(),
        Ok(below) => here.join(below),
        Err(_) => root.to_owned(),
    }
}

/// Returns the repository whose root is this folder.
pub(super) fn repository_at(folder: &Path) -> Result<Option<Repository>, GitError> {
    // git cannot start in a missing folder.
    let Ok(folder) = folder.canonicalize() else { return Ok(None) };
    Ok(Repository::find(&folder)?.filter(|found| found.checkout.root == folder))
}

/// Inspects the target folder, and stages its change.
fn step(
    manifest: &Manifest,
    state: &State,
    root: &Path,
    scratch: &Path,
) -> Result<Step, MoveError> {
    let refuse = |why: &str| MoveError::Folder { folder: root.to_owned(), why: why.to_owned() };
    let bundle = scratch.join(BUNDLE);
    let found = match content(root) {
        Ok(found) => found,
        Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
        Err(_) => return Err(refuse("is not a readable folder: remove it")),
    };
    if found.is_empty() {
        return StagedFolder::new(manifest, state, root, &bundle).map(Step::Create);
    }
    let names = first_names(&found);
    let repository = repository_at(root)?;
    match repository {
        Some(repository) if state.is_repository => {
            let update = RepositoryUpdate::new(repository, manifest, state, &bundle, scratch)?;
            Ok(update.map_or(Step::Done, |update| Step::Update(Box::new(update))))
        }
        None if !state.is_repository => {
            let shadow = Shadow::new(root, None)?;
            let here = Snapshot::take(&shadow, None, PLAIN_FOLDER_LIMITS, &mut Vec::new())?;
            let is_same = here.is_some_and(|here| here.work == state.files.work);
            is_same.then_some(Step::Done).ok_or_else(|| {
                refuse(&format!("contains other files ({names}): move them elsewhere"))
            })
        }
        Some(_) => {
            Err(refuse("is a git repository, but the session's folder is not: move it elsewhere"))
        }
        None => Err(refuse(&format!(
            "is not empty and not a git repository: move its files ({names}) elsewhere"
        ))),
    }
}

/// Returns the sorted names in a folder, without empty folders, which sandboxes leave behind.
fn content(folder: &Path) -> std::io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if !is_empty_folder(&entry.path()) {
            names.push(entry.file_name().to_string_lossy().into_owned());
        }
    }
    names.sort();
    Ok(names)
}

/// Lists the first few names, and counts the rest.
fn first_names(names: &[String]) -> String {
    let first: Vec<&str> = names.iter().take(NAMED_FILES_MAX).map(String::as_str).collect();
    match names.len().saturating_sub(NAMED_FILES_MAX) {
        0 => first.join(", "),
        more => format!("{} and {more} more", first.join(", ")),
    }
}

/// Returns true if a path has only normal components.
fn is_plain(path: &Path) -> bool {
    path.components().all(|part| matches!(part, Component::Normal(_)))
}

/// Resolves symbolic links in the existing part of a path. Agents identify a folder by its
/// canonical path.
pub(super) fn real(path: &Path) -> PathBuf {
    path.ancestors()
        .find_map(|there| {
            let real = there.canonicalize().ok()?;
            let below = path.strip_prefix(there).ok()?;
            // Joining an empty path would add a trailing separator.
            Some(if below.as_os_str().is_empty() { real } else { real.join(below) })
        })
        .unwrap_or_else(|| path.to_owned())
}
