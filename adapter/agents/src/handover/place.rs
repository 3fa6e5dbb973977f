//! Putting a parcel into place: everything is made ready beside its place, and moved at the end.

use std::fs;
use std::io::ErrorKind;
use std::path::{Component, Path, PathBuf};

use super::advance::Advance;
use super::arrival::{self, Arrival, Older};
use super::fresh::Fresh;
use super::repository::Repository;
use super::shadow::Shadow;
use super::snapshot::Snapshot;
use super::state::{BUNDLE, PLAIN, State};
use super::{HandoverError, Manifest, Placed, at, parcel, scratch};
use crate::git::GitError;
use crate::homes::Homes;
use crate::sessions::files::is_id;

/// What is to be done with the folder.
enum Step {
    /// Nothing: it is as it should be.
    Done,
    /// A new one is moved there.
    Fresh(Fresh),
    /// A repository is brought forward.
    Advance(Box<Advance>),
}

/// Puts a parcel into place.
pub(super) fn place(
    parcel: &Path,
    homes: &Homes,
    folder: Option<&Path>,
    aside: &Path,
) -> Result<Placed, HandoverError> {
    let manifest = parcel::manifest(parcel)?;
    let root = folder.map_or_else(
        || Ok(destination(&manifest.root, &manifest.home, &homes.user)),
        |folder| std::path::absolute(folder).map_err(at(folder)),
    )?;
    let root = real(&root);
    let below = manifest.folder.strip_prefix(&manifest.root).unwrap_or(Path::new(""));
    if !is_id(&manifest.session) || !is_plain(below) || !root.is_absolute() {
        return Err(HandoverError::Damaged("its session or folder has no sound name".to_owned()));
    }
    let folder = if below.as_os_str().is_empty() { root.clone() } else { root.join(below) };
    arrival::check_closed(homes, &manifest)?;
    let files = Arrival::new(homes, &manifest, &folder)?;
    fs::create_dir_all(&files.store).map_err(at(&files.store))?;
    let scratch = scratch(&files.store)?;
    let ready = |name: &str| {
        let place = files.places.binary_search_by(|(file, _)| file.as_str().cmp(name));
        let packed = if name.ends_with(".zst") { ".zst" } else { "" };
        scratch.path().join(place.map_or(BUNDLE.to_owned(), |place| format!("{place}{packed}")))
    };
    parcel::unpack(parcel, &manifest, ready)?;
    let Older { superfluous, went_on, unchanged, switches } =
        files.older(homes, &manifest, ready)?;
    let step = match &manifest.state {
        Some(state) => step(&manifest, state, &root, scratch.path())?,
        None => Step::Done,
    };
    // Until here, nothing has changed. What can still fail comes first.
    files.make_folders()?;
    let set_aside = (!went_on.is_empty()).then(|| aside.to_owned());
    if let Some(aside) = &set_aside {
        keep(&went_on, aside)?;
    }
    match step {
        Step::Done => {}
        Step::Fresh(fresh) => fresh.finish(&root)?,
        Step::Advance(advance) => advance.finish()?,
    }
    if let (Some(state), Some(repository)) = (&manifest.state, repository_at(&root)?) {
        state.remember(&repository, &manifest)?;
    }
    // A folder that is ignored or empty does not travel, but a program has to start there.
    fs::create_dir_all(&folder).map_err(at(&folder))?;
    for (name, place) in files.places.iter().filter(|(_, place)| !unchanged.contains(place)) {
        fs::rename(ready(name), place).map_err(at(place))?;
    }
    switches.iter().try_for_each(super::rollouts::Switch::apply)?;
    for file in superfluous {
        fs::remove_file(&file).map_err(at(&file))?;
    }
    let (agent, session) = (manifest.agent, manifest.session);
    Ok(Placed { agent, session, folder, root, file: files.main.1, set_aside })
}

/// Copies files into a folder, numbered, since they may have one name.
fn keep(files: &[PathBuf], aside: &Path) -> Result<(), HandoverError> {
    fs::create_dir_all(aside).map_err(at(aside))?;
    for (file, number) in files.iter().zip(1..) {
        let kept =
            aside.join(format!("{number}-{}", file.file_name().unwrap_or_default().display()));
        fs::copy(file, &kept).and_then(|_| fs::File::open(&kept)?.sync_all()).map_err(at(&kept))?;
    }
    Ok(())
}

/// Returns where a folder of another machine belongs on this one.
pub(super) fn destination(root: &Path, home: &Path, here: &Path) -> PathBuf {
    match root.strip_prefix(home) {
        Ok(below) if below.as_os_str().is_empty() => here.to_owned(),
        Ok(below) => here.join(below),
        Err(_) => root.to_owned(),
    }
}

/// Returns the repository whose top is this folder.
pub(super) fn repository_at(folder: &Path) -> Result<Option<Repository>, GitError> {
    // Without a folder to run in, git could not even say that there is no repository.
    let Ok(folder) = folder.canonicalize() else { return Ok(None) };
    Ok(Repository::find(&folder)?.filter(|found| found.root == folder))
}

/// Looks at the folder, and makes ready what it needs.
fn step(
    manifest: &Manifest,
    state: &State,
    root: &Path,
    scratch: &Path,
) -> Result<Step, HandoverError> {
    let refuse = |why: &str| HandoverError::Folder { folder: root.to_owned(), why: why.to_owned() };
    let bundle = scratch.join(BUNDLE);
    let is_free = match fs::read_dir(root) {
        Ok(mut entries) => entries.next().is_none(),
        Err(error) if error.kind() == ErrorKind::NotFound => true,
        Err(_) => return Err(refuse("is no folder that can be read: remove what is there")),
    };
    if is_free {
        return Fresh::new(manifest, state, root, &bundle).map(Step::Fresh);
    }
    let repository = repository_at(root)?;
    match repository {
        Some(repository) if state.is_repository => {
            let advance = Advance::new(repository, manifest, state, &bundle, scratch)?;
            Ok(advance.map_or(Step::Done, |advance| Step::Advance(Box::new(advance))))
        }
        None if !state.is_repository => {
            let shadow = Shadow::new(scratch, root, None)?;
            let here = Snapshot::take(&shadow, None, PLAIN, &mut Vec::new())?;
            let is_same = here.is_some_and(|here| here.work == state.files.work);
            is_same.then_some(Step::Done).ok_or_else(|| refuse("has other files: move them away"))
        }
        Some(_) => Err(refuse("is a repository, and what comes is none: move it away")),
        None => Err(refuse("has files and is no repository of git: move them away")),
    }
}

/// Returns whether a path only leads down.
fn is_plain(path: &Path) -> bool {
    path.components().all(|part| matches!(part, Component::Normal(_)))
}

/// Resolves the links in as much of a path as is there: programs name a folder by its real path.
pub(super) fn real(path: &Path) -> PathBuf {
    path.ancestors()
        .find_map(|there| {
            let (real, below) = (there.canonicalize().ok()?, path.strip_prefix(there).ok()?);
            // Joined with nothing, it would end with a separator.
            Some(if below.as_os_str().is_empty() { real } else { real.join(below) })
        })
        .unwrap_or_else(|| path.to_owned())
}
