//! An existing target folder is updated if nothing is lost, and refused otherwise.

use std::fs;
use std::path::{Path, PathBuf};

use nexus_agents::sessions::Sessions;
use nexus_agents::transfer::{known_commits, offer, pack, place};
use nexus_contract::agents::AgentKind;

use super::support::{ID, Machines, change, commit, everything, files, git, status, write};

/// Creates a repository on the source machine, and a clone on the target.
fn both(machines: &Machines) -> (PathBuf, PathBuf) {
    let here = machines.repository("pot");
    git(&machines.there.user, &["clone", "-q", here.to_str().unwrap(), "pot"]);
    (here, machines.there.user.join("pot"))
}

fn refused(machines: &Machines, there: &Path, why: &str) {
    let before = (status(there), files(there), git(there, &["for-each-ref"]));
    let error = machines.place(None).unwrap_err().to_string();
    assert!(error.contains(why) && error.contains("or choose another folder"), "{error}");
    assert_eq!((status(there), files(there), git(there, &["for-each-ref"])), before);
    let sessions = machines.there.of(AgentKind::Claude).join("projects");
    let left: Vec<_> = fs::read_dir(sessions).unwrap().flatten().collect();
    assert!(left.is_empty(), "{left:?}");
}

#[test]
fn only_missing_commits_are_sent() {
    let machines = Machines::new();
    let (here, there) = both(&machines);
    commit(&here, "second");
    change(&here);
    let offer = offer(&machines.here, &here).unwrap();
    assert_eq!((offer.branch.as_deref(), offer.commits.len()), (Some("main"), 2));
    assert_eq!(offer.destination(&machines.there), there);
    let known = known_commits(&there, &offer.commits);
    assert_eq!(known, offer.commits[1..]);
    assert!(known_commits(&there.join("src"), &offer.commits).is_empty(), "not its top");

    machines.pack(&here, &known);
    machines.place(None).unwrap();
    let same = || {
        assert_eq!(files(&there), files(&here));
        let changes = |folder| git(folder, &["status", "--porcelain"]);
        assert_eq!(changes(&there), changes(&here));
        assert_eq!(git(&there, &["log", "--format=%H"]), git(&here, &["log", "--format=%H"]));
    };
    same();
    machines.place(None).unwrap();
    same();

    let free = machines.there.user.join("free");
    let error = machines.place(Some(&free)).unwrap_err().to_string();
    assert!(error.contains("that the session archive builds on"), "{error}");
    assert!(!free.exists());
}

#[test]
fn missing_branch_is_created() {
    let machines = Machines::new();
    let (here, there) = both(&machines);
    git(&here, &["checkout", "-q", "-b", "side"]);
    commit(&here, "second");
    write(&here.join("pot.txt"), "side\n");
    machines.move_folder(&here);
    assert_eq!(status(&there), status(&here));
    assert!(git(&there, &["branch"]).contains("main"), "the old one stays");
}

#[test]
fn local_changes_and_commits_are_kept() {
    let machines = Machines::new();
    let (here, there) = both(&machines);
    change(&here);
    machines.pack(&here, &[]);
    write(&there.join("mine"), "mine");
    refused(&machines, &there, "uncommitted changes of its own");
    commit(&there, "mine");
    refused(&machines, &there, "has commits on the branch main that the session lacks");
    git(&there, &["reset", "-q", "--hard", "HEAD~1"]);
    write(&there.join(".git/info/exclude"), "staged\n");
    write(&there.join("staged"), "mine, and ignored");
    refused(&machines, &there, "has the ignored file staged,");
    fs::remove_file(there.join("staged")).unwrap();
    machines.place(None).unwrap();
    assert_eq!(files(&there), files(&here));
}

#[test]
fn unrelated_target_folder_is_refused() {
    let machines = Machines::new();
    let here = machines.repository("pot");
    machines.pack(&here, &[]);
    let there = machines.there.user.join("pot");
    fs::create_dir(&there).unwrap();
    git(&there, &["init", "-q", "-b", "main"]);
    write(&there.join("other"), "other");
    commit(&there, "other");
    refused(&machines, &there, "an unrelated history");
    fs::remove_dir_all(there.join(".git")).unwrap();
    let before = everything(&there);
    let error = machines.place(None).unwrap_err().to_string();
    assert!(error.contains("not a git repository"), "{error}");
    assert_eq!(everything(&there), before);
    fs::remove_file(there.join("other")).unwrap();
    machines.place(None).unwrap();
    assert_eq!(status(&there), status(&here), "an empty folder is free");
}

#[test]
fn folder_can_be_moved_back() {
    let machines = Machines::new();
    let here = machines.repository("pot");
    change(&here);
    let there = machines.move_folder(&here);
    write(&there.join("run.sh"), "#!/bin/sh\necho there\n");
    fs::remove_file(there.join("staged")).unwrap();
    write(&there.join(".gitattributes"), "x* filter=broken\n");
    write(&there.join("xyz"), "z");
    commit(&there, "there");
    write(&there.join("pot.txt"), "there\n");

    let sessions = Sessions::new(machines.there.clone());
    let known = known_commits(&here, &offer(&machines.there, &there).unwrap().commits);
    assert_eq!(known.len(), 1);
    pack(&sessions, AgentKind::Claude, ID, &known, &machines.archive()).unwrap();
    let back =
        || place(&machines.archive(), &machines.here, None, &machines.here.user.join("aside"));
    let newer = fs::read(here.join("pot.txt")).unwrap();
    write(&here.join("pot.txt"), "newer\n");
    let error = back().unwrap_err().to_string();
    assert!(error.contains("uncommitted changes of its own"), "{error}");

    write(&here.join("pot.txt"), newer);
    git(&here, &["config", "filter.broken.smudge", "false"]);
    git(&here, &["config", "filter.broken.required", "true"]);
    let before = (status(&here), files(&here));
    let error = back().unwrap_err().to_string();
    assert!(error.contains("filter"), "{error}");
    assert_eq!((status(&here), files(&here)), before, "the changes are back as well");
    git(&here, &["config", "--remove-section", "filter.broken"]);
    assert_eq!(back().unwrap().folder, here);
    assert_eq!(files(&here), files(&there));
    assert_eq!(status(&here), status(&there));
    assert!(here.join("target/debug").exists(), "what is ignored stays");
}

#[test]
fn ignored_files_on_the_target_are_never_overwritten() {
    let machines = Machines::new();
    let (here, there) = both(&machines);
    write(&here.join("odd/file"), "odd");
    fs::remove_file(here.join("pot.txt")).unwrap();
    write(&here.join("pot.txt/inner"), "a folder now");
    fs::remove_dir_all(here.join("src")).unwrap();
    write(&here.join("src"), "a file now");
    write(&there.join(".git/info/exclude"), "odd\n*.log\n");
    machines.pack(&here, &[]);
    write(&there.join("odd"), "a file");
    refused(&machines, &there, "has the ignored file odd,");
    fs::remove_file(there.join("odd")).unwrap();
    write(&there.join("src/deep/er.log"), "a log");
    refused(&machines, &there, "has the ignored file src/deep/er.log,");
    fs::remove_dir_all(there.join("src/deep")).unwrap();
    write(&there.join("stays.log"), "a log");
    machines.place(None).unwrap();
    assert!(there.join("stays.log").exists());
    fs::remove_file(there.join("stays.log")).unwrap();
    assert_eq!(files(&there), files(&here));
}

#[test]
fn failed_update_is_rolled_back() {
    let machines = Machines::new();
    let (here, there) = both(&machines);
    git(&here, &["checkout", "-q", "-b", "side"]);
    write(&here.join(".gitattributes"), "x* filter=broken\n");
    write(&here.join("a"), "a");
    write(&here.join("gone"), "gone");
    write(&here.join("xyz"), "z");
    commit(&here, "second");
    change(&here);
    fs::remove_file(here.join("gone")).unwrap();
    machines.pack(&here, &[]);
    git(&there, &["config", "filter.broken.smudge", "false"]);
    git(&there, &["config", "filter.broken.required", "true"]);
    let before = (status(&there), files(&there), git(&there, &["for-each-ref"]));
    let error = machines.place(None).unwrap_err().to_string();
    assert!(error.contains("filter"), "{error}");
    assert_eq!((status(&there), files(&there), git(&there, &["for-each-ref"])), before);
    git(&there, &["config", "--remove-section", "filter.broken"]);
    machines.place(None).unwrap();
    assert_eq!(files(&there), files(&here));
}
