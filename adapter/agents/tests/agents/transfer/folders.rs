//! Tests of moving all kinds of folders to a new location.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;

use nexus_contract::agents::AgentKind;
use nexus_vendors::Homes;

use super::support::{Machines, change, commit, everything, files, git, status, write};

/// Moves a folder, and checks that the target matches and the source is unchanged.
fn arrives(machines: &Machines, folder: &Path) -> std::path::PathBuf {
    let before = everything(folder);
    let there = machines.move_folder(folder);
    assert_eq!(everything(folder), before, "nothing of the user's changes");
    assert_eq!(files(&there), files(folder));
    assert_eq!(status(&there), status(folder));
    there
}

#[test]
fn a_repository_arrives_with_its_changes() {
    let machines = Machines::new();
    let folder = machines.repository("src/tea pot");
    commit(&folder, "second");
    git(&folder, &["remote", "add", "origin", "https://ana:secret@git.example/pot.git"]);
    change(&folder);
    let there = arrives(&machines, &folder);
    assert_eq!(there, machines.there.user.join("src/tea pot"), "below the other home");
    assert_eq!(git(&there, &["log", "--format=%s"]), "second\nfirst\n");
    assert_eq!(git(&there, &["remote", "get-url", "origin"]), "https://git.example/pot.git\n");
    assert_eq!(git(&there, &["diff", "--cached"]), git(&folder, &["diff", "--cached"]));
    assert!(!there.join("target").exists());
    assert_eq!(git(&there, &["fsck", "--no-dangling"]), "");
    assert_eq!(git(&there, &["for-each-ref", "--format=%(refname)"]), "refs/heads/main\n");
    git(&there, &["stash", "-q", "-u"]);
    assert_eq!(git(&there, &["status", "--porcelain"]), "", "git works on with it");
    let left: Vec<_> = fs::read_dir(&machines.there.user).unwrap().flatten().collect();
    assert_eq!(left.len(), 2, "{left:?}");
}

#[test]
fn detached_head_stays_detached() {
    let machines = Machines::new();
    let folder = machines.repository("pot");
    commit(&folder, "second");
    git(&folder, &["checkout", "-q", "--detach", "HEAD~1"]);
    // Most of a split index is in another file.
    git(&folder, &["config", "core.splitIndex", "true"]);
    git(&folder, &["update-index", "--split-index"]);
    change(&folder);
    assert!(status(&arrives(&machines, &folder)).contains("(detached)"));
}

#[test]
fn a_repository_without_commits_arrives() {
    let machines = Machines::new();
    for (name, staged) in [("empty", false), ("files", false), ("staged", true)] {
        let folder = machines.here.user.join(name);
        fs::create_dir(&folder).unwrap();
        git(&folder, &["init", "-q", "-b", "begin"]);
        if name != "empty" {
            write(&folder.join("a"), "a\n");
        }
        if staged {
            git(&folder, &["add", "."]);
        }
        arrives(&machines, &folder);
        fs::remove_dir_all(machines.there.of(AgentKind::Claude)).unwrap();
        fs::remove_dir_all(machines.here.of(AgentKind::Claude)).unwrap();
    }
}

#[test]
fn a_linked_work_tree_and_a_folder_below_the_top_arrive() {
    let machines = Machines::new();
    let folder = machines.repository("pot");
    let linked = machines.here.user.join("linked");
    git(&folder, &["worktree", "add", "-q", "-b", "side", linked.to_str().unwrap()]);
    change(&linked);
    arrives(&machines, &linked);

    let machines = Machines::new();
    let folder = machines.repository("pot");
    change(&folder);
    let there = machines.move_folder(&folder.join("src"));
    assert_eq!(there, machines.there.user.join("pot/src"));
    assert_eq!(files(there.parent().unwrap()), files(&folder));
}

#[test]
fn line_endings_follow_the_repository_settings() {
    let machines = Machines::new();
    let folder = machines.repository("pot");
    write(&folder.join(".gitattributes"), "*.bat eol=crlf\n*.txt text=auto\n");
    write(&folder.join("one.bat"), "a\r\nb\r\n");
    write(&folder.join("two.bat"), "a\r\nb\r\n");
    write(&folder.join("as-it-is"), "a\r\nb\n");
    commit(&folder, "second");
    write(&folder.join("two.bat"), "a\r\nc\r\n");
    write(&folder.join("new.bat"), "mixed\r\nends\n");
    let there = arrives(&machines, &folder);
    assert_eq!(git(&there, &["diff"]), git(&folder, &["diff"]));

    let machines = Machines::new();
    let folder = machines.repository("pot");
    git(&folder, &["config", "core.autocrlf", "true"]);
    git(&folder, &["read-tree", "--empty"]);
    git(&folder, &["reset", "-q", "--hard"]);
    write(&folder.join("pot.txt"), "one\r\ntwo\r\n2.5\r\n");
    let there = arrives(&machines, &folder);
    assert_eq!(git(&there, &["diff"]), git(&folder, &["diff"]), "one line is new, not three");
}

#[test]
fn a_home_may_be_a_link() {
    let mut machines = Machines::new();
    let folder = machines.repository("pot");
    let link = machines.here.user.with_file_name("link");
    symlink(&machines.here.user, &link).unwrap();
    machines.here = Homes::find(&link, |_| None);
    assert_eq!(machines.move_folder(&folder), machines.there.user.join("pot"));
}

#[test]
fn manifest_lists_omitted_content() {
    let machines = Machines::new();
    let lid = machines.repository("lid");
    let folder = machines.repository("pot");
    git(&folder, &["submodule", "--quiet", "add", lid.to_str().unwrap(), "sub"]);
    commit(&folder, "second");
    git(&folder, &["branch", "side"]);
    write(&folder.join("pot.txt"), "ours\n");
    commit(&folder, "ours");
    git(&folder, &["checkout", "-q", "side"]);
    write(&folder.join("pot.txt"), "theirs\n");
    commit(&folder, "theirs");
    std::process::Command::new("git")
        .current_dir(&folder)
        .args(["-c", "user.name=a", "-c", "user.email=a", "merge", "-q", "main"])
        .output()
        .unwrap();

    for inner in ["inner", "unborn"] {
        fs::create_dir(folder.join(inner)).unwrap();
        git(&folder.join(inner), &["init", "-q"]);
    }
    commit(&folder.join("inner"), "first");

    let manifest = machines.pack(&folder, &[]);
    let left = manifest.left_out.join("\n");
    for part in ["sub", "inner/", "unborn/", "the merge in progress"] {
        assert!(left.contains(part), "{part}: {left}");
    }
    let there = machines.place(None).unwrap().folder;
    let text = fs::read_to_string(there.join("pot.txt")).unwrap();
    assert!(text.contains("<<<<<<<") && text.contains("theirs"), "{text}");
    assert_eq!(git(&there, &["status", "--porcelain"]), " M pot.txt\n");
}

#[test]
fn a_folder_without_git_arrives_as_files() {
    let machines = Machines::new();
    let folder = machines.here.user.join("notes");
    write(&folder.join("a/b"), "b");
    write(&folder.join("run"), "#!/bin/sh\n");
    fs::set_permissions(folder.join("run"), fs::Permissions::from_mode(0o755)).unwrap();
    write(&folder.join("windows"), "a\r\n");
    let before = everything(&folder);
    let there = machines.move_folder(&folder);
    assert_eq!(everything(&there), before);
    assert_eq!(everything(&folder), before);
    machines.place(None).unwrap();
    write(&there.join("a/b"), "changed");
    let error = machines.place(None).unwrap_err().to_string();
    assert!(error.contains("contains other files"), "{error}");
}

#[test]
fn only_empty_folders_in_the_target_are_ignored() {
    let machines = Machines::new();
    let folder = machines.here.user.join("notes");
    let there = machines.there.user.join("notes");
    write(&folder.join("todo"), "tea");
    machines.pack(&folder, &[]);
    for empty in [".git", ".aws"] {
        fs::create_dir_all(there.join(empty)).unwrap();
    }
    let mine = [".codex/config", "a", "b", "c"];
    for file in mine {
        write(&there.join(file), "mine");
    }
    let before = everything(&there);
    let error = machines.place(None).unwrap_err().to_string();
    assert!(error.contains("contains other files (.codex, a, b and 1 more)"), "{error}");
    assert_eq!(everything(&there), before);

    for file in mine {
        fs::remove_file(there.join(file)).unwrap();
    }
    machines.place(None).unwrap();
    assert_eq!(fs::read_to_string(there.join("todo")).unwrap(), "tea");
    for empty in [".git", ".aws", ".codex"] {
        assert!(there.join(empty).is_dir(), "{empty}");
    }
}

#[test]
fn large_missing_or_home_folder_is_left_behind() {
    let machines = Machines::new();
    let large = machines.here.user.join("large");
    fs::create_dir(&large).unwrap();
    fs::File::create(large.join("hole")).unwrap().set_len(300_000_000).unwrap();
    let home = machines.here.user.clone();
    for (folder, why) in
        [(&large, "200 MB"), (&home, "home"), (&home.join("gone"), "no longer exists")]
    {
        let manifest = machines.pack(folder, &[]);
        assert!(!manifest.has_files());
        assert!(manifest.left_out.join("").contains(why), "{manifest:?}");
        let placed = machines.place(None).unwrap();
        assert!(placed.folder.is_dir() && placed.file.is_file(), "{placed:?}");
        fs::remove_dir_all(machines.here.of(AgentKind::Claude)).unwrap();
        fs::remove_dir_all(machines.there.of(AgentKind::Claude)).unwrap();
    }
}

#[test]
fn a_shallow_clone_arrives() {
    let machines = Machines::new();
    let folder = machines.repository("pot");
    commit(&folder, "second");
    commit(&folder, "third");
    let url = format!("file://{}", folder.display());
    git(&machines.here.user, &["clone", "-q", "--depth=1", &url, "clone"]);
    let clone = machines.here.user.join("clone");
    change(&clone);
    let there = machines.move_folder(&clone);
    assert_eq!(files(&there), files(&clone));
    assert_eq!(git(&there, &["log", "--format=%s"]), "third\n");
    git(&there, &["fsck"]);
}

#[test]
fn repository_hooks_and_fsmonitor_never_run() {
    let machines = Machines::new();
    let folder = machines.repository("pot");
    let ran = machines.here.user.join("ran");
    let script = format!("#!/bin/sh\necho $0 >> {}\n", ran.display());
    for hook in ["post-checkout", "post-index-change", "reference-transaction", "watch"] {
        let hook = folder.join(".git/hooks").join(hook);
        write(&hook, &script);
        fs::set_permissions(hook, fs::Permissions::from_mode(0o755)).unwrap();
    }
    git(&folder, &["config", "core.fsmonitor", ".git/hooks/watch"]);
    write(&folder.join("new"), "new");
    machines.move_folder(&folder);
    nexus_agents::changes::changes(&folder).unwrap();
    assert!(!ran.exists(), "{:?}", fs::read_to_string(ran));
}
