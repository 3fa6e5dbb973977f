//! Copies an agent's session into a container before its turn, and out of it during the turn.
//!
//! The copy among the user's own sessions is what lists, search, usage, checkpoints and moves read.
//! The container chooses its session's id and file names, so it must not get at any other session:
//! a new id must be unused, only files that the session brought or created are replaced, and no
//! file may name another session as its earlier history.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirBuilder, File};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::os::unix::fs::{DirBuilderExt as _, FileExt as _};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use nexus_rt::no_follow::Folder;
use nexus_vendors::VendorRef;
use nexus_vendors::sessions::files::{Entry, SessionFile, is_compressed, is_id, sorted};
use tempfile::NamedTempFile;

/// Bounds for the search below the container's folder of sessions.
const DEPTH_MAX: usize = 8;
const ENTRIES_MAX: usize = 20_000;
/// The maximum size of a session's files. Further ones stay in the container.
const BYTES_MAX: u64 = 2 << 30;
/// The number of last bytes that show whether a transcript has only grown.
const TAIL_BYTES: u64 = 256;
/// The length of the start of a UUID, which agents put into the names of their files.
const SHORT_ID_CHARS: usize = 8;

/// The size and the modification time of a file.
type Stamp = (u64, SystemTime);

/// The host's copy of the session in one container.
#[derive(Debug)]
pub(crate) struct SessionCopy {
    vendor: VendorRef,
    /// The agent's configuration folder on the host.
    host: PathBuf,
    /// The working directory.
    folder: PathBuf,
    /// The ids that belong to the container.
    claimed: BTreeSet<String>,
    /// The paths of the files that were copied into it.
    brought: Vec<String>,
    /// The files that belong to it, relative to `host`, each as it was last copied.
    files: BTreeMap<PathBuf, Option<Stamp>>,
}

impl SessionCopy {
    pub(crate) fn new(vendor: VendorRef, host: PathBuf, folder: PathBuf) -> Self {
        Self {
            vendor,
            host,
            folder,
            claimed: BTreeSet::new(),
            brought: Vec::new(),
            files: BTreeMap::new(),
        }
    }

    /// Copies a session of the host into a new home. Unless `is_fork`, the container continues it.
    pub(crate) fn put(&mut self, session: &str, home: &Path, is_fork: bool) -> io::Result<()> {
        let own = self.vendor.default_home(home);
        for (source, name) in self.files_of(session)? {
            let target = own.join(&name);
            fs::create_dir_all(target.parent().unwrap_or(&own))?;
            fs::copy(source, target)?;
            self.brought.push(name.to_string_lossy().into_owned());
            if !is_fork && self.is_part(session, &name) {
                self.files.insert(name, None);
            }
        }
        self.claimed.extend((!is_fork).then(|| session.to_owned()));
        Ok(())
    }

    /// Returns the agent's own files of sessions on the host.
    fn list(&self) -> Vec<SessionFile> {
        let reader = self.vendor.sessions();
        if reader.is_recorded() { Vec::new() } else { reader.list(&self.host) }
    }

    /// Returns the files of a session of the host, each with its path in a container.
    fn files_of(&self, session: &str) -> io::Result<Vec<(PathBuf, PathBuf)>> {
        let mut listed = sorted(self.list());
        listed.retain(|file| file.id == session);
        let relative = |path: &Path| path.strip_prefix(&self.host).ok().map(Path::to_owned);
        let Some((transfer, main)) = self.vendor.transfer().zip(listed.first()) else {
            let named = listed.iter().filter_map(|it| Some((it.path.clone(), relative(&it.path)?)));
            return Ok(named.collect());
        };
        let files = transfer.files(&self.host, session, &main.path).map_err(io::Error::other)?;
        let named = files.into_iter().filter_map(|(name, source)| {
            let destination = transfer.destination(&self.host, session, &self.folder, &name)?;
            Some((source, relative(&destination.path)?))
        });
        Ok(named.collect())
    }

    /// Accepts the id that the agent has reported, unless it is that of another session.
    pub(crate) fn claim(&mut self, session: &str) -> io::Result<()> {
        if self.claimed.contains(session) {
            return Ok(());
        }
        if !is_id(session) || self.list().iter().any(|file| file.id == session) {
            return Err(io::Error::other(format!(
                "the agent in the container named a session that is not its own: {session:.80?}"
            )));
        }
        self.claimed.insert(session.to_owned());
        Ok(())
    }

    /// Copies what has changed in a claimed session. `home` is the container's.
    pub(crate) fn update(&mut self, session: &str, home: &Path) -> io::Result<()> {
        if self.vendor.sessions().is_recorded() {
            return Ok(());
        }
        let info = self.vendor.info();
        // The agent may not have written anything yet.
        let Ok(own) = Folder::open(home)?.folder(Path::new(info.home)) else { return Ok(()) };
        let mut room = BYTES_MAX;
        for name in names_below(&own, Path::new(info.sessions_folder)) {
            let target = self.host.join(&name);
            let last = self.files.get(&name).copied();
            if last.is_none() && (!self.is_part(session, &name) || target.exists()) {
                continue;
            }
            let Ok(source) = own.file(&name) else { continue };
            let metadata = source.metadata()?;
            let stamp = (metadata.len(), metadata.modified()?);
            let Some(left) = room.checked_sub(stamp.0) else { continue };
            room = left;
            if last != Some(Some(stamp)) {
                copy(source, stamp.0, &target, |file| self.has_known_base(file))?;
                self.files.insert(name, Some(stamp));
            }
        }
        Ok(())
    }

    /// Returns whether the container was given the earlier history that a file names, if any.
    fn has_known_base(&self, path: &Path) -> bool {
        let entry = |metadata| Entry { name: String::new(), path: path.to_owned(), metadata };
        let describe = |entry| SessionFile::new(self.vendor, &self.host, "copy", "", &entry);
        let Some(file) = path.metadata().ok().map(entry).and_then(describe) else { return false };
        let is_brought = |id: &str| self.brought.iter().any(|name| name.contains(id));
        let base = self.vendor.sessions().base(&file);
        base.is_ok_and(|base| base.is_none_or(|base| is_brought(&base.file_id)))
    }

    /// Returns whether a file belongs to a session, and lies where the agent would put it.
    fn is_part(&self, session: &str, name: &Path) -> bool {
        // The first line of a compressed file would not be checked.
        let Some(text) = name.to_str() else { return false };
        if is_compressed(name) {
            return false;
        }
        let Some(transfer) = self.vendor.transfer() else {
            // With other characters, the container could choose names that mean something.
            let is_hex = |short: &&str| short.bytes().all(|byte| byte.is_ascii_hexdigit());
            let short = session.get(..SHORT_ID_CHARS).filter(is_hex);
            return short.is_some_and(|short| text.contains(short));
        };
        let is_archive_name = |end: &str| {
            transfer.destination(&self.host, session, &self.folder, end).is_some_and(|it| {
                let is_own = it.segment.is_some() || Path::new(end).starts_with(session);
                is_own && it.path == self.host.join(name)
            })
        };
        let ends = text.match_indices('/').filter_map(|(at, _)| text.get(at + 1..));
        text.contains(session) && std::iter::once(text).chain(ends).any(is_archive_name)
    }
}

/// Returns the paths of everything but folders below `top`.
fn names_below(root: &Folder, top: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut pending = vec![top.to_owned()];
    for _ in 0..ENTRIES_MAX {
        let Some(path) = pending.pop() else { break };
        match root.folder(&path).and_then(|folder| folder.names()) {
            Ok(names) if path.iter().count() <= DEPTH_MAX => {
                pending.extend(names.iter().take(ENTRIES_MAX).map(|name| path.join(name)));
            }
            Ok(_) => {}
            Err(_) => found.push(path),
        }
    }
    found
}

/// Makes `target` a copy of the first `length` bytes of a file. `is_allowed` checks a copy whose
/// first line is new.
fn copy(
    mut source: File,
    length: u64,
    target: &Path,
    is_allowed: impl Fn(&Path) -> bool,
) -> io::Result<()> {
    if let Some(kept) = common_length(&source, target).filter(|kept| *kept <= length) {
        source.seek(SeekFrom::Start(kept))?;
        let mut end = File::options().append(true).open(target)?;
        return io::copy(&mut source.take(length - kept), &mut end).map(drop);
    }
    let parent = target.parent().unwrap_or(target);
    DirBuilder::new().recursive(true).mode(0o700).create(parent)?;
    let mut new = NamedTempFile::new_in(parent)?;
    io::copy(&mut source.take(length), &mut new)?;
    if !is_allowed(new.path()) {
        return Err(io::Error::other("a file names another session as its history"));
    }
    new.persist(target).map(drop).map_err(|error| error.error)
}

/// Returns the length of a transcript's copy, if it has whole lines and the transcript has only
/// grown since.
fn common_length(source: &File, target: &Path) -> Option<u64> {
    target.extension().filter(|extension| *extension == "jsonl")?;
    let old = File::open(target).ok()?;
    let length = old.metadata().ok()?.len();
    let tail = |file: &File| {
        let mut bytes = vec![0; usize::try_from(length.min(TAIL_BYTES)).ok()?];
        file.read_exact_at(&mut bytes, length.saturating_sub(TAIL_BYTES)).ok().map(|()| bytes)
    };
    (tail(&old).filter(|tail| tail.ends_with(b"\n"))? == tail(source)?).then_some(length)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use nexus_contract::agents::AgentKind;

    use super::*;

    const OWN: &str = ".claude/projects/-shop/own.jsonl";

    fn write(path: &Path, text: &str) {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    /// Returns a copy whose host has the home `user`, and the homes of the user and the container.
    fn homes(root: &Path) -> (SessionCopy, PathBuf, PathBuf) {
        let user = root.join("user");
        let inside = root.join("inside");
        let vendor = nexus_vendors::of(AgentKind::Claude).unwrap();
        (SessionCopy::new(vendor, user.join(".claude"), "/shop".into()), user, inside)
    }

    #[test]
    fn session_follows_the_container_and_returns_to_it() {
        let root = tempfile::tempdir().unwrap();
        let (mut copy, user, inside) = homes(root.path());
        copy.claim("own").unwrap();
        for text in ["one\n", "one\ntwo\n", "three\n"] {
            write(&inside.join(OWN), text);
            copy.update("own", &inside).unwrap();
            assert_eq!(fs::read_to_string(user.join(OWN)).unwrap(), text);
        }
        let (mut next, _, _) = homes(root.path());
        next.put("own", &root.path().join("next"), false).unwrap();
        next.claim("own").unwrap();
        assert_eq!(fs::read_to_string(root.path().join("next").join(OWN)).unwrap(), "three\n");
    }

    #[test]
    fn container_reaches_no_other_session_or_file_of_the_host() {
        let root = tempfile::tempdir().unwrap();
        let (mut copy, user, inside) = homes(root.path());
        let private = user.join(".claude/projects/-diary/private.jsonl");
        write(&private, "secret\n");
        copy.claim("private").unwrap_err();
        copy.claim("../own").unwrap_err();
        copy.claim("own").unwrap();
        let planted = [".claude/projects/-diary/own.jsonl", ".claude/projects/-shop/other.jsonl"];
        for name in planted {
            write(&inside.join(name), "forged\n");
        }
        symlink(&private, inside.join(OWN)).unwrap();
        symlink(private.parent().unwrap(), inside.join(".claude/projects/-shop/own")).unwrap();
        copy.update("own", &inside).unwrap();
        assert!(!user.join(planted[0]).exists() && !user.join(".claude/projects/-shop").exists());
    }
}
