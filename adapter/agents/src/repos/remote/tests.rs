//! Tests of the remote with real git. A script takes the place of the nexus binary.

use std::process::{Command, Output};

use nexus_ids::CommitId;
use tempfile::TempDir;

use super::*;

/// A clone with one commit, and its replica in a data folder whose path needs quoting.
struct Fixture {
    root: TempDir,
    clone: PathBuf,
    data: PathBuf,
    replica: Replica,
    head: CommitId,
}

/// Runs git with the folder `bin` beside its working folder first on the `PATH`.
fn git(folder: &Path, arguments: &[&str]) -> Output {
    let mut git = Command::new("git");
    git.current_dir(folder).args(["-c", "user.name=test", "-c", "user.email=test@localhost"]);
    let mut path = folder.with_file_name("bin").into_os_string();
    path.push(":");
    path.push(std::env::var_os("PATH").unwrap());
    git.env("PATH", path).env("GIT_CONFIG_GLOBAL", "/dev/null");
    git.args(arguments).output().unwrap()
}

fn text(folder: &Path, arguments: &[&str]) -> String {
    let output = git(folder, arguments);
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

fn fixture() -> Fixture {
    let root = tempfile::tempdir().unwrap();
    let clone = root.path().join("shop");
    let data = root.path().join("anna's 100%41 data");
    // This stands for an older nexus, and hides any installed one from the launcher.
    write_script(&root.path().join("bin/nexus"), "#!/bin/sh\nexit 2\n").unwrap();
    fs::create_dir(&clone).unwrap();
    text(&clone, &["init", "--initial-branch=main"]);
    text(&clone, &["commit", "--allow-empty", "-m", "first"]);
    let head = CommitId(text(&clone, &["rev-parse", "HEAD"]));
    let replica =
        Replica::open(&data.join(format!("repos/{head}.git")), &head.as_str().into()).unwrap();
    replica.import(&clone, &head).unwrap();
    replica.git().run(&["update-ref", "refs/heads/main", &head]).unwrap();
    Fixture { root, clone, data, replica, head }
}

#[test]
fn launcher_passes_the_data_folder_and_follows_the_binary() {
    let Fixture { root, clone, data, replica, head } = fixture();
    let remote = Remote::install(&replica, &root.path().join("gone"), &data).unwrap();
    remote.add_to(&OwnerClone::open(&clone).unwrap()).unwrap();
    assert_eq!(Remote::repo_of(&remote.url()), Some(head.as_str()));

    let listed = git(&clone, &["ls-remote", "nexus"]);
    assert!(String::from_utf8_lossy(&listed.stdout).contains(head.as_str()), "{listed:?}");
    assert!(String::from_utf8_lossy(&listed.stderr).contains("may be outdated"), "{listed:?}");
    let pushed = git(&clone, &["push", "nexus", "main:other"]);
    assert!(String::from_utf8_lossy(&pushed.stderr).contains("nothing was pushed"), "{pushed:?}");

    let program = root.path().join("new nexus");
    write_script(&program, "#!/bin/sh\necho \"$1|$2|$3\" >&2\nexec git \"$3\" \"$4\"\n").unwrap();
    Remote::install(&replica, &program, &data).unwrap();
    let listed = git(&clone, &["ls-remote", "nexus"]);
    let expected = format!("git-service|{}|upload-pack\n", data.display());
    assert_eq!(String::from_utf8_lossy(&listed.stderr), expected);
}

#[test]
fn clone_says_what_to_do_when_the_data_folder_is_gone() {
    let Fixture { root: _root, clone, data, replica, .. } = fixture();
    let remote = Remote::install(&replica, Path::new(""), &data).unwrap();
    remote.add_to(&OwnerClone::open(&clone).unwrap()).unwrap();
    fs::remove_dir_all(&data).unwrap();
    for verb in ["fetch", "push"] {
        let output = git(&clone, &[verb, "nexus", "main"]);
        assert!(String::from_utf8_lossy(&output.stderr).starts_with(NO_LAUNCHER), "{output:?}");
    }
}

#[test]
fn replica_without_its_hook_refuses_every_push() {
    let fixture = fixture();
    text(&fixture.clone, &["commit", "--allow-empty", "-m", "second"]);
    let folder = fixture.replica.folder().to_str().unwrap();
    assert!(!git(&fixture.clone, &["push", folder, "main", "main:other"]).status.success());
    assert_eq!(Vec::from_iter(fixture.replica.branch_tips().unwrap()), [fixture.head]);
}

#[test]
fn clone_has_the_remote_and_does_not_depend_on_the_replica() {
    let Fixture { root, data, replica, head, .. } = fixture();
    let remote = Remote::install(&replica, Path::new(""), &data).unwrap();
    for (name, copies_files) in [("copied", true), ("fetched", false)] {
        remote.clone_to(&root.path().join(name), "main", copies_files).unwrap();
    }
    let kept = data.join("kept/shop.git");
    replica.copy_for_user(&kept).unwrap();
    replica.delete().unwrap();
    assert!(Replica::existing(replica.folder()).is_none());

    text(&data, &["clone", "--branch=main", kept.to_str().unwrap(), "../from-copy"]);
    assert_eq!(text(&root.path().join("from-copy"), &["rev-parse", "HEAD"]), head);
    for name in ["copied", "fetched"] {
        let clone = root.path().join(name);
        assert_eq!(text(&clone, &["rev-parse", "main@{upstream}"]), head);
        assert_eq!(text(&clone, &["remote", "get-url", "nexus"]), remote.url());
        text(&clone, &["fsck", "--strict"]);
    }
}

#[test]
fn other_urls_name_no_repository() {
    let id = "a".repeat(40);
    for url in [format!("https://localhost/repos/{id}.git"), "file:///repos/shop.git".to_owned()] {
        assert_eq!(Remote::repo_of(&url), None);
    }
}
