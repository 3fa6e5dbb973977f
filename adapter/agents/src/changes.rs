//! The uncommitted changes of a repository, as a file list and a diff for display.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use nexus_contract::agents::{ChangedFile, Changes, FileStatus};
use nexus_git::{Checkout, Git, GitError, listed, quoted, records, scratch_folder, top_folder};

/// Maximum size of the whole diff; the web UI shows no more.
const DIFF_BYTES_MAX: u64 = 512 * 1024;
/// Maximum number of listed files.
const FILES_MAX: usize = 500;
/// Size limit of git's file list, large enough for the longest names.
const LIST_BYTES_MAX: u64 = 4 * 1024 * 1024;
/// Larger files are listed without a diff.
const BIG_FILE_THRESHOLD: &str = "2m";

/// A failure to read the changes.
#[derive(Debug, thiserror::Error)]
pub enum ChangesError {
    /// The folder is not in a git repository.
    #[error("cannot show changes: the folder is not in a git repository")]
    NoRepository,
    /// The folder was deleted, as a task's workspace is after its merge.
    #[error("cannot show changes: the folder no longer exists")]
    NoFolder,
    /// git failed.
    #[error(transparent)]
    Git(#[from] GitError),
    /// The repository is not within the allowed folders.
    #[error("the repository extends outside the allowed folders")]
    NotAllowed,
}

/// Returns the changes in a repository since its last commit, including untracked files.
///
/// Writes nothing to the repository, not even the index. For a subfolder, the result still covers
/// the whole repository.
///
/// # Errors
///
/// If the folder is in no repository, or git fails.
pub fn changes(folder: &Path) -> Result<Changes, ChangesError> {
    changes_within(folder, |_| true)
}

/// Like [`changes`], but only if `is_allowed` accepts the repository's folders.
///
/// The work tree is checked before git starts.
///
/// # Errors
///
/// If a folder is not allowed, the folder is in no repository, or git fails.
pub fn changes_within(
    folder: &Path,
    is_allowed: impl Fn(&Path) -> bool,
) -> Result<Changes, ChangesError> {
    if !is_allowed(folder) || top_folder(folder).is_some_and(|top| !is_allowed(&top)) {
        return Err(ChangesError::NotAllowed);
    }
    if !folder.is_dir() {
        return Err(ChangesError::NoFolder);
    }
    let checkout = Checkout::find(folder)?.ok_or(ChangesError::NoRepository)?;
    // A `.git` file can point to any repository, whose files would then show as deleted.
    if !is_allowed(&checkout.root) || !(checkout.owns_git_dir() || is_allowed(&checkout.common)) {
        return Err(ChangesError::NotAllowed);
    }
    // git writes an empty object for each new file; that must not go into the repository.
    let objects = scratch_folder()?;
    let git = checkout.git.with_index(Some(&checkout.index_file()))?.0;
    let git = git
        .skipping_blocked_filters()
        .set("core.quotePath", "false")
        .set("core.bigFileThreshold", BIG_FILE_THRESHOLD)
        .env("GIT_OBJECT_DIRECTORY", objects.path())
        .env("GIT_ALTERNATE_OBJECT_DIRECTORIES", quoted(&checkout.common.join("objects")));
    Ok(compare(&git, &checkout.root)?)
}

fn compare(git: &Git, root: &Path) -> Result<Changes, GitError> {
    let (mut truncated, nested) = add_untracked(git)?;
    let commit = git.line(&["rev-parse", "-q", "--verify", "HEAD"])?;
    let before = match &commit {
        Some(commit) => commit.clone(),
        None => git.line(&["hash-object", "-t", "tree", "/dev/null"])?.unwrap_or_default(),
    };
    let diff = |form: &[&str], paths: &[&str], bytes_max| {
        let diff = ["--literal-pathspecs", "diff", "--no-ext-diff", "--no-textconv"];
        let rest = ["--submodule=short", "--ignore-submodules=dirty", &before, "--"];
        let result = git.try_run(&[&diff, form, &rest, paths].concat(), &[], bytes_max)?;
        if !result.is_truncated && result.code != Some(0) {
            return Err(GitError::Failed { command: "diff".to_owned(), stderr: result.errors });
        }
        Ok((result.output, result.is_truncated))
    };
    let (list, is_truncated) = diff(&["--raw", "--numstat", "-z"], &[], LIST_BYTES_MAX)?;
    let mut files = files(&list);
    truncated |= is_truncated || files.len() > FILES_MAX;
    files.truncate(FILES_MAX);
    let (patch, is_truncated) = if git.blocked_filters().is_empty() {
        diff(&["--patch"], &[], DIFF_BYTES_MAX)?
    } else {
        let (note, shown) = without_blocked(git, &files)?;
        let (patch, is_truncated) = match shown.is_empty() {
            true => (Vec::new(), false),
            false => diff(&["--patch"], &shown, DIFF_BYTES_MAX)?,
        };
        ([note.into_bytes(), patch].concat(), is_truncated)
    };
    truncated |= is_truncated;
    let mut diff = String::from_utf8_lossy(&patch).into_owned();
    if diff.len() as u64 >= DIFF_BYTES_MAX {
        // A truncated line would look like a real change.
        diff.truncate(diff.rfind('\n').map_or(0, |end| end + 1));
    }
    let submodules =
        git.gitlinks()?.into_iter().filter(|path| root.join(path).join(".git").exists());
    if let Some(names) = listed(submodules.chain(nested)) {
        diff.insert_str(
            0,
            &format!("Not shown: changes inside submodules and nested repositories: {names}\n"),
        );
    }
    let branch = git.line(&["symbolic-ref", "-q", "--short", "HEAD"])?;
    Ok(Changes { folder: root.display().to_string(), branch, commit, files, diff, truncated })
}

/// Returns a note on the files that need a blocked filter, and the paths of the other files.
///
/// The filter may encrypt, so the unfiltered content is not shown.
fn without_blocked<'a>(
    git: &Git,
    files: &'a [ChangedFile],
) -> Result<(String, Vec<&'a str>), GitError> {
    let paths: Vec<_> = files.iter().map(|file| PathBuf::from(&file.path)).collect();
    let filtered = git.filters_of(&paths)?.into_iter();
    let hidden: BTreeMap<_, _> =
        filtered.filter(|(_, filter)| git.blocked_filters().contains(filter)).collect();
    let note = listed(hidden.keys()).map(|names| {
        format!("Not shown, because nexus runs no git filter from a repository's config: {names}\n")
    });
    let shown = files.iter().map(|file| file.path.as_str());
    let shown = shown.filter(|path| !hidden.keys().any(|hidden| hidden.starts_with(path)));
    Ok((note.unwrap_or_default(), shown.collect()))
}

/// Makes git compare new files as well. Returns whether there are too many, and the nested
/// repositories, which it skips.
fn add_untracked(git: &Git) -> Result<(bool, Vec<PathBuf>), GitError> {
    let list = ["ls-files", "-z", "--others", "--exclude-standard"];
    let list = git.try_run(&list, &[], LIST_BYTES_MAX)?;
    // git lists a folder only if it is another repository.
    let (nested, mut names): (Vec<_>, Vec<_>) =
        records(&list.output).partition(|name| name.ends_with(b"/"));
    names.truncate(FILES_MAX + 1);
    if !names.is_empty() {
        let add = ["--literal-pathspecs", "add", "--intent-to-add", "--ignore-errors"];
        let from = ["--pathspec-from-file=-", "--pathspec-file-nul"];
        // git reports the files that it cannot read, and adds the others.
        git.try_run(&[&add[..], &from].concat(), &names.join(&0), u64::MAX)?;
    }
    let nested = nested.into_iter().map(|name| OsStr::from_bytes(name).into());
    Ok((names.len() > FILES_MAX, nested.collect()))
}

/// Parses the output of `--raw --numstat -z`: first the status of each file, then the line counts.
fn files(list: &[u8]) -> Vec<ChangedFile> {
    let mut files = BTreeMap::new();
    let mut fields = list.split(|byte| *byte == 0).map(String::from_utf8_lossy);
    while let Some(field) = fields.next() {
        if field.starts_with(':') {
            let status = match field.chars().last() {
                Some('A') => FileStatus::Added,
                Some('D') => FileStatus::Deleted,
                Some('U') => FileStatus::Conflict,
                _ => FileStatus::Modified,
            };
            let path = fields.next().unwrap_or_default().into_owned();
            // A file with a conflict is listed twice.
            files.entry(path.clone()).or_insert(ChangedFile {
                path,
                status,
                added: None,
                removed: None,
            });
        } else if let [added, removed, path] = *field.splitn(3, '\t').collect::<Vec<_>>()
            && let Some(file) = files.get_mut(path)
        {
            file.added = added.parse().ok();
            file.removed = removed.parse().ok();
        }
    }
    files.into_values().collect()
}
