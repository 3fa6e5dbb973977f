//! Tests of replicas, with real git in temporary folders.

mod rewrites;
mod shortcuts;

use std::io::Read as _;

use nexus_ids::{CommitId, TaskId};
use nexus_rt::{Clock as _, SystemClock, error_chain};
use ring::digest::{SHA256, digest};
use tempfile::TempDir;

use super::maintenance::GRACE_SECONDS;
use super::*;

/// A clone with one commit, and a replica of it.
struct Fixture {
    root: TempDir,
    clone: PathBuf,
    first: CommitId,
    replica: Replica,
}

impl Fixture {
    fn new() -> Self {
        Self::with_format("--object-format=sha1")
    }

    fn with_format(format: &str) -> Self {
        let root = tempfile::tempdir().unwrap();
        isolated(root.path()).run(&["init", "-q", format, "clone"]).unwrap();
        let clone = root.path().join("clone");
        let first = commit_in(&clone, None, &[("a.txt", b"one\n")]);
        let replica = Replica::open(&root.path().join("one.git"), &first.as_str().into()).unwrap();
        replica.import(&clone, &first).unwrap();
        Self { root, clone, first, replica }
    }

    fn git(&self) -> Git {
        isolated(&self.clone)
    }

    /// Commits files in the clone, and imports the commit.
    fn commit(&self, parent: &CommitId, files: &[(&str, &[u8])]) -> CommitId {
        let commit = commit_in(&self.clone, Some(parent), files);
        self.replica.import(&self.clone, &commit).unwrap();
        commit
    }

    /// Writes an object into the clone without checking it.
    fn object(&self, kind: &str, content: &[u8]) -> String {
        let write = ["hash-object", "-w", "--literally", "--stdin", "-t", kind];
        String::from_utf8(self.git().run_with_input(&write, content).unwrap())
            .unwrap()
            .trim()
            .into()
    }

    /// Writes a commit whose tree has one entry, and whose author has this time zone.
    fn raw_commit(&self, entry: &str, zone: &str) -> CommitId {
        let blob = self.object("blob", b"text");
        let byte = |at: usize| u8::from_str_radix(&blob[at..at + 2], 16).unwrap();
        let id: Vec<_> = (0..blob.len()).step_by(2).map(byte).collect();
        let tree = self.object("tree", &[entry.as_bytes(), b"\0", &id].concat());
        let people = format!("author a <a@b> 1 {zone}\ncommitter a <a@b> 1 +0000");
        CommitId(self.object("commit", format!("tree {tree}\n{people}\n\nold\n").as_bytes()))
    }

    fn second_replica(&self) -> Replica {
        Replica::open(&self.root.path().join("two.git"), &self.first.as_str().into()).unwrap()
    }

    fn pack_for(&self, receiver: &Replica, commit: &CommitId) -> Vec<u8> {
        let mut pack = Vec::new();
        self.replica
            .write_pack(&receiver.wanted(std::slice::from_ref(commit)).unwrap(), &mut pack)
            .unwrap();
        pack
    }

    /// Sends a commit to another replica, and returns the size of the pack.
    fn send(&self, receiver: &Replica, commit: &CommitId) -> usize {
        let pack = self.pack_for(receiver, commit);
        receiver.receive(std::slice::from_ref(commit), pack.as_slice()).unwrap().accept().unwrap();
        assert!(receiver.has(commit).unwrap());
        pack.len()
    }

    /// Commits a Git LFS pointer, with this content in the clone's storage.
    fn commit_large_file(&self, content: &[u8], stored: &[u8]) -> (CommitId, PathBuf) {
        let id: String =
            digest(&SHA256, content).as_ref().iter().map(|it| format!("{it:02x}")).collect();
        let path = Path::new("lfs/objects").join(&id[..2]).join(&id[2..4]).join(&id);
        let file = self.clone.join(".git").join(&path);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, stored).unwrap();
        let version = "version https://git-lfs.github.com/spec/v1";
        let pointer = format!("{version}\noid sha256:{id}\nsize {}\n", content.len());
        (commit_in(&self.clone, Some(&self.first), &[("big.bin", pointer.as_bytes())]), path)
    }

    fn log(&self, head: &CommitId, tasks: &[(u64, &CommitId)]) -> LoggedRefs {
        let refs = |result: &CommitId| TaskRefs {
            base: Some(self.first.clone()),
            result: Some(result.to_owned()),
            tip: Some(result.to_owned()),
            ..TaskRefs::default()
        };
        LoggedRefs {
            target: Some(("trunk".to_owned(), head.to_owned())),
            tasks: tasks.iter().map(|(task, result)| (TaskId(*task), refs(result))).collect(),
            has_all_tasks: true,
            ..LoggedRefs::default()
        }
    }

    /// Returns the refs that a client sees.
    fn visible_refs(&self) -> Vec<String> {
        let git = self.git().env("GIT_ALLOW_PROTOCOL", "file");
        let list = git.text(&["ls-remote", &format!("file://{}", self.replica.folder.display())]);
        list.unwrap().lines().map(|line| line.split_once('\t').unwrap().1.to_owned()).collect()
    }
}

fn commit_in(clone: &Path, parent: Option<&CommitId>, files: &[(&str, &[u8])]) -> CommitId {
    let git = isolated(clone);
    if let Some(parent) = parent {
        git.run(&["checkout", "-q", "--detach", parent]).unwrap();
    }
    for (name, content) in files {
        fs::write(clone.join(name), content).unwrap();
    }
    git.run(&["add", "--all"]).unwrap();
    git.run(&["commit", "-q", "-m", "change"]).unwrap();
    CommitId(git.text(&["rev-parse", "HEAD"]).unwrap())
}

/// Returns bytes that do not compress.
fn noise(bytes: u32) -> Vec<u8> {
    (0..bytes / 32).flat_map(|it| digest(&SHA256, &it.to_be_bytes()).as_ref().to_vec()).collect()
}

fn now() -> u64 {
    SystemClock.wall_millis() / 1000
}

#[test]
fn queries_work_with_both_hash_algorithms() {
    for format in ["--object-format=sha1", "--object-format=sha256"] {
        let fixture = Fixture::with_format(format);
        let replica = &fixture.replica;
        let first = &fixture.first;
        let left = fixture.commit(first, &[("a [*].txt", b"left\n")]);
        let right = fixture.commit(first, &[("b.txt", b"right\n")]);
        assert!(replica.is_ancestor(first, &left).unwrap());
        assert!(!replica.is_ancestor(&left, &right).unwrap());
        assert_eq!(replica.merge_base(&left, &right).unwrap().as_ref(), Some(first));
        assert_eq!(replica.read_file(&left, "a [*].txt", 5).unwrap().unwrap(), b"left\n");
        assert_eq!(replica.read_file(&left, "b.txt", 5).unwrap(), None);
        assert!(matches!(replica.read_file(&left, "a.txt", 3), Err(GitError::Rejected(_))));
        let unknown = CommitId("1".repeat(first.len()));
        assert!(!replica.has(&unknown).unwrap());
        assert!(replica.is_ancestor(&unknown, &left).is_err());
        assert!(matches!(replica.has(&"--all".into()), Err(GitError::Rejected(_))));
    }
}

#[test]
fn checkpoint_sends_only_what_the_previous_one_lacks() {
    let fixture = Fixture::new();
    let other = fixture.second_replica();
    let big = noise(200_000);
    let one = fixture.commit(&fixture.first, &[("big", &big)]);
    assert!(fixture.send(&other, &one) > big.len());
    let two = fixture.commit(&fixture.first, &[("big", &big), ("new.txt", b"new\n")]);
    assert!(fixture.send(&other, &two) < 2_000);
}

#[test]
fn sender_that_is_behind_does_not_send_the_history_again() {
    let fixture = Fixture::new();
    let base = fixture.commit(&fixture.first, &[("big", &noise(200_000))]);
    let ahead = commit_in(&fixture.clone, Some(&base), &[("a.txt", b"ahead\n")]);
    let other = fixture.second_replica();
    other.import(&fixture.clone, &ahead).unwrap();
    let result = fixture.commit(&base, &[("b.txt", b"result\n")]);
    assert!(fixture.send(&other, &result) < 2_000);
}

#[test]
fn bad_packs_leave_nothing_behind() {
    let fixture = Fixture::new();
    let other = fixture.second_replica();
    let commits = [fixture.commit(&fixture.first, &[("big", &noise(200_000))])];
    let pack = fixture.pack_for(&other, &commits[0]);
    let mut corrupt = pack.clone();
    corrupt[100_000] ^= 1;
    let incomplete = fixture.pack_for(&other, &fixture.first);
    for bad in [&pack[..100_000], &corrupt[..], &incomplete[..], &[]] {
        let error = other.receive(&commits, bad).unwrap_err();
        assert!(matches!(error, GitError::Failed { .. }), "{error}");
    }
    let error = other.receive_at_most(&commits, pack.as_slice(), 100_000).unwrap_err();
    assert!(error.to_string().contains("over the limit") && !error.is_transient(), "{error}");
    assert!(!other.has(&fixture.first).unwrap());
    assert!(other.packs().is_empty() && entries(&other.incoming_folder()).next().is_none());
}

#[test]
fn transfer_that_would_fill_the_disk_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let error = nexus_git::check_space(folder.path(), u64::MAX).unwrap_err();
    assert!(error.is_disk_full() && error_chain(&error).contains("free some space"), "{error}");
}

#[test]
fn fsck_accepts_old_mistakes_and_rejects_dangerous_trees() {
    let fixture = Fixture::new();
    let old = fixture.raw_commit("0100644 file", "+051800");
    fixture.replica.import(&fixture.clone, &old).unwrap();
    for entry in ["100644 .git", "100644 ..", "100644 a/b", "120000 .gitmodules"] {
        let commit = fixture.raw_commit(entry, "+0000");
        assert!(fixture.replica.import(&fixture.clone, &commit).is_err(), "{entry}");
        assert!(!fixture.replica.has(&commit).unwrap());
    }
}

#[test]
fn import_takes_no_objects_from_another_replica() {
    let fixture = Fixture::new();
    let secret = fixture.commit(&fixture.first, &[("secret.txt", b"two\n")]);
    isolated(fixture.root.path()).run(&["init", "-q", "workspace"]).unwrap();
    let workspace = fixture.root.path().join("workspace");
    let other = fixture.second_replica();
    let own = commit_in(&workspace, None, &[("own.txt", b"three\n")]);
    let objects = workspace.join(".git/objects");
    let borrowed = fixture.replica.objects();
    fs::write(objects.join("info/alternates"), borrowed.to_str().unwrap()).unwrap();

    let error = other.import(&workspace, &secret).unwrap_err();
    assert!(error.to_string().contains("another nexus repository"), "{error}");
    assert!(other.import_own(&workspace, &secret).is_err());
    other.import_own(&workspace, &own).unwrap();

    fs::remove_dir(objects.join("pack")).unwrap();
    symlink(borrowed.join("pack"), objects.join("pack")).unwrap();
    let error = other.import_own(&workspace, &secret).unwrap_err();
    assert!(error.to_string().contains("contains links"), "{error}");
    assert!(!other.has(&secret).unwrap());
}

#[test]
fn import_from_an_agent_takes_large_files_only_from_its_own_folder() {
    let fixture = Fixture::new();
    let own = fixture.clone.join(".git/lfs");
    let elsewhere = fixture.root.path().join("private");
    let is_imported = |(commit, path): (CommitId, PathBuf)| {
        fixture.replica.import_own(&fixture.clone, &commit).unwrap();
        fixture.replica.folder.join(path).exists()
    };
    assert!(is_imported(fixture.commit_large_file(b"own", b"own")));
    let configured = fixture.commit_large_file(b"configured", b"configured");
    let linked = fixture.commit_large_file(b"linked", b"linked");
    fs::rename(&own, &elsewhere).unwrap();
    fixture.git().run(&["config", "lfs.storage", elsewhere.to_str().unwrap()]).unwrap();
    assert!(!is_imported(configured));
    symlink(&elsewhere, &own).unwrap();
    assert!(!is_imported(linked));
}

#[test]
fn import_names_the_fix_for_a_shallow_clone() {
    let fixture = Fixture::new();
    let tip = fixture.commit(&fixture.first, &[("b.txt", b"two\n")]);
    let git = isolated(fixture.root.path()).env("GIT_ALLOW_PROTOCOL", "file");
    let url = format!("file://{}", fixture.clone.display());
    git.run(&["clone", "-q", "--depth=1", &url, "shallow"]).unwrap();
    let error = fixture.second_replica().import(&fixture.root.path().join("shallow"), &tip);
    assert!(error.unwrap_err().to_string().contains("--unshallow"));
}

#[test]
fn large_files_travel_with_their_commit_unless_they_are_corrupt() {
    let fixture = Fixture::new();
    let (corrupt, _) = fixture.commit_large_file(b"intended", b"replaced");
    let error = fixture.replica.import(&fixture.clone, &corrupt).unwrap_err();
    assert!(error.to_string().contains("is corrupt"), "{error}");
    assert!(!fixture.replica.has(&corrupt).unwrap());

    let (commit, path) = fixture.commit_large_file(b"content", b"content");
    fixture.replica.import(&fixture.clone, &commit).unwrap();
    let other = fixture.second_replica();
    let pack = fixture.pack_for(&other, &commit);
    let incoming = other.receive(std::slice::from_ref(&commit), pack.as_slice()).unwrap();
    let [file] = incoming.large_files() else { panic!("{incoming:?}") };
    let mut content = Vec::new();
    fixture.replica.open_large_file(file).unwrap().read_to_end(&mut content).unwrap();
    assert_eq!(content, b"content");

    let empty = fixture.root.path().join("empty");
    isolated(fixture.root.path()).run(&["init", "-q", "empty"]).unwrap();
    fixture.replica.export(&empty, &commit).unwrap();
    isolated(&empty).run(&["rev-list", "--objects", &commit]).unwrap();
    assert_eq!(isolated(&empty).text(&["for-each-ref"]).unwrap(), "");
    assert_eq!(fs::read(empty.join(".git").join(path)).unwrap(), b"content");
}

#[test]
fn diff_of_binary_and_odd_files_applies() {
    let fixture = Fixture::new();
    let files: [(&str, &[u8]); 3] =
        [("big", &noise(200_000)), ("line\nbreak \"ü\"", b"no newline"), ("a.txt", b"caf\xe9\n")];
    let commit = fixture.commit(&fixture.first, &files);
    let changes = fixture.replica.changes(&fixture.first, &commit, 64 * 1024).unwrap();
    assert_eq!((changes.files.len(), changes.diff), (3, None));
    let mut diff = Vec::new();
    fixture.replica.write_diff(&fixture.first, &commit, &mut diff).unwrap();
    fixture.git().run(&["checkout", "-q", &fixture.first]).unwrap();
    fixture.git().run_with_input(&["apply", "--index"], &diff).unwrap();
    fixture.git().run(&["diff-index", "--cached", "--quiet", &commit]).unwrap();
}

#[test]
fn generated_files_are_those_that_the_given_commit_marks() {
    let fixture = Fixture::new();
    let rules = b"gen/** linguist-generated\n*.pb.go linguist-generated=true\n";
    let commit = fixture.commit(&fixture.first, &[(".gitattributes", &rules[..])]);
    let paths = ["a.go", "a.pb.go", "gen/a b"].map(String::from);
    assert_eq!(fixture.replica.generated(&commit, &paths).unwrap(), ["a.pb.go", "gen/a b"]);
    assert!(fixture.replica.generated(&fixture.first, &paths).unwrap().is_empty());
}

#[test]
fn refs_follow_the_log_and_unmerged_branches_stay() {
    let fixture = Fixture::new();
    let replica = &fixture.replica;
    let first = &fixture.first;
    let landed = fixture.commit(first, &[("b.txt", b"landed\n")]);
    let cancelled = fixture.commit(first, &[("c.txt", b"cancelled\n")]);
    let absent = CommitId("1".repeat(40));
    let log = fixture.log(first, &[(1, &landed), (2, &cancelled), (3, &absent)]);
    assert_eq!(replica.follow(&log).unwrap(), [absent]);
    let branches = ["HEAD", "refs/heads/task/1", "refs/heads/task/2", "refs/heads/trunk"];
    assert_eq!(fixture.visible_refs(), branches);

    replica.follow(&LoggedRefs { has_all_tasks: false, ..fixture.log(&landed, &[]) }).unwrap();
    assert_eq!(fixture.visible_refs(), branches);
    replica.follow(&fixture.log(&landed, &[])).unwrap();
    assert_eq!(fixture.visible_refs(), ["HEAD", "refs/heads/task/2", "refs/heads/trunk"]);
    assert!(!replica.refs().unwrap().keys().any(|name| name.starts_with("refs/nexus/tasks/")));

    replica.follow(&LoggedRefs { cluster: "restored".into(), ..fixture.log(first, &[]) }).unwrap();
    let rescued = format!("refs/heads/rescued/head-{}", &landed[..7]);
    assert_eq!(replica.refs().unwrap().get(&rescued), Some(&landed));
}

#[test]
fn locks_and_empty_refs_from_a_crash_are_removed() {
    let fixture = Fixture::new();
    let heads = fixture.replica.folder.join("refs/heads");
    fs::write(heads.join("empty"), "").unwrap();
    File::create(heads.join("trunk.lock")).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
    let head = fixture.commit(&fixture.first, &[("b.txt", b"two\n")]);
    fixture.replica.follow(&fixture.log(&head, &[])).unwrap();
    assert_eq!(fixture.visible_refs(), ["HEAD", "refs/heads/trunk"]);
}

#[test]
fn many_small_packs_are_merged() {
    let fixture = Fixture::new();
    let commit = |number: u8| fixture.commit(&fixture.first, &[("n", &[number])]);
    let commits: Vec<_> = (0..34).map(commit).collect();
    assert_eq!(fixture.replica.refs().unwrap().len(), 32);
    fixture.replica.maintain(fixture.root.path(), now()).unwrap();
    assert!(fixture.replica.packs().len() < 5);
    assert!(fixture.replica.missing(&commits).unwrap().is_empty());
}

#[test]
fn garbage_is_collected_once_no_workspace_can_be_using_it() {
    let fixture = Fixture::new();
    let replica = &fixture.replica;
    let (garbage, large_file) = fixture.commit_large_file(b"garbage", b"garbage");
    replica.import(&fixture.clone, &garbage).unwrap();
    let (landed, landed_file) = fixture.commit_large_file(b"landed", b"landed");
    replica.import(&fixture.clone, &landed).unwrap();
    replica.follow(&fixture.log(&landed, &[])).unwrap();
    replica.forget_arrivals().unwrap();
    let workspaces = fixture.root.path().join("workspaces");
    let info = workspaces.join("task-1/shop/.git/objects/info");
    fs::create_dir_all(&info).unwrap();
    fs::write(info.join("alternates"), replica.objects().to_str().unwrap()).unwrap();
    let is_kept = |periods: u64| {
        replica.maintain(&workspaces, now() + periods * GRACE_SECONDS).unwrap();
        let has_commit = replica.has(&garbage).unwrap();
        assert_eq!(replica.folder.join(&large_file).exists(), has_commit);
        has_commit
    };
    assert!(is_kept(2) && is_kept(4));
    assert!(replica.packs().iter().any(|pack| pack.with_extension("bitmap").exists()));
    fs::remove_dir_all(&workspaces).unwrap();
    assert!(!is_kept(6));
    assert!(replica.has(&landed).unwrap() && replica.folder.join(landed_file).exists());
}

#[test]
fn archive_has_branches_and_large_files_but_no_sessions() {
    let fixture = Fixture::new();
    let (head, large_file) = fixture.commit_large_file(b"content", b"content");
    fixture.replica.import(&fixture.clone, &head).unwrap();
    let [expired, checkpoint, session] = ["expired", "checkpoint", "session"]
        .map(|name| fixture.commit(&fixture.first, &[(name, b"text")]));
    let mut log = fixture.log(&head, &[(1, &expired)]);
    log.tasks.insert(TaskId(2), TaskRefs { session: Some(session.clone()), ..TaskRefs::default() });
    fixture.replica.follow(&log).unwrap();
    let path = fixture.root.path().join("archive");
    let absent = "0123456789".repeat(4);
    let commits = [checkpoint.clone(), CommitId(absent.clone())];
    let left_out = fixture.replica.write_archive(&commits, &mut File::create(&path).unwrap());
    assert_eq!(left_out.unwrap(), [absent]);

    let other = fixture.second_replica();
    let whole = fs::read(&path).unwrap();
    fs::write(&path, &whole[..whole.len() - 1]).unwrap();
    other.read_archive(&path).unwrap_err();
    assert!(!other.has(&head).unwrap());
    fs::write(&path, whole).unwrap();
    other.read_archive(&path).unwrap();
    assert_eq!(other.refs().unwrap()["refs/heads/task/1"], expired);
    assert_eq!(other.missing(&[head, checkpoint, session.clone()]).unwrap(), [session]);
    assert_eq!(fs::read(other.folder().join(large_file)).unwrap(), b"content");
}

#[test]
fn copy_of_a_replica_outlives_the_original() {
    let fixture = Fixture::new();
    let folder = fixture.root.path().join("data/copy.git");
    fixture.replica.copy_to(&folder).unwrap();
    fs::remove_dir_all(fixture.replica.folder()).unwrap();
    let copy = Replica::existing(&folder).unwrap();
    assert_eq!(copy.read_file(&fixture.first, "a.txt", 100).unwrap().unwrap(), b"one\n");
    assert!(copy.stored_bytes() > 0);
}
