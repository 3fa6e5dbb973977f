//! A move destroys nothing on either machine, and names what it leaves behind.

use std::fs;
use std::path::Path;

use nexus_agents::sessions::Sessions;
use nexus_agents::transfer::{MoveError, Placed, pack, place};
use nexus_contract::agents::AgentKind;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::support::{ID, Machines, commit, files, git, status, write};

fn move_back(machines: &Machines) -> Result<Placed, MoveError> {
    let sessions = Sessions::new(machines.there.clone());
    pack(&sessions, AgentKind::Claude, ID, &[], &machines.archive())?;
    place(&machines.archive(), &machines.here, None, &machines.here.user.join("aside"))
}

/// Runs a shell script whose commands may fail, and returns its output.
fn sh(folder: &Path, script: &str) -> String {
    let mut command = std::process::Command::new("sh");
    command.current_dir(folder).env("GIT_CONFIG_GLOBAL", "/dev/null");
    let git = "git() { command git -c user.name=a -c user.email=a@localhost \"$@\"; }";
    let output = command.args(["-c", &format!("{git}; {script}")]).output().unwrap();
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[test]
fn edits_in_flagged_files_are_kept_or_the_move_is_refused() {
    for flag in ["--assume-unchanged", "--skip-worktree"] {
        let machines = Machines::new();
        let here = machines.repository("pot");
        sh(&here, &format!("git update-index {flag} old; echo MINE > old; echo x > x"));
        let there = machines.move_folder(&here);
        write(&there.join("old"), "theirs");
        assert!(move_back(&machines).unwrap_err().to_string().contains("local edits in old"));
        sh(&there, "git checkout old; echo y > y");
        move_back(&machines).unwrap();
        assert_eq!(sh(&here, "cat old y; git status --short"), "MINE\ny\n?? x\n?? y\n");
    }
}

#[test]
fn a_move_names_what_stays_and_what_changes() {
    let machines = Machines::new();
    let here = machines.repository("pot");
    let there = machines.move_folder(&here);
    sh(&there, "git checkout --detach; git commit --allow-empty -m alone");
    sh(&here, "git checkout -b cart; git tag v1; echo a > old; git stash; mkdir target");
    sh(&here, "echo a > target/a; git update-index --assume-unchanged old; echo b > old");
    let left = machines.pack(&here, &[]).left_out.join("\n");
    for part in
        ["stash: 1 entry", "branches: main", "tags: v1", "ignores: target/", "worktree: old"]
    {
        assert!(left.contains(part), "{part}: {left}");
    }
    let notes = machines.place(None).unwrap().notes.join("\n");
    assert!(notes.contains("from a detached HEAD to branch cart"), "{notes}");
    assert_eq!(sh(&there, "git log -1 --format=%s --glob=refs/nexus/kept"), "alone\n");
}

#[test]
fn a_folder_that_git_cannot_pack_is_not_moved() {
    let machines = Machines::new();
    let there = machines.move_folder(&machines.repository("pot"));
    sh(&there, "git config uploadpack.allowFilter true; echo a > old; git commit -am a");
    sh(&machines.there.user, "mv pot full; git clone --filter=blob:none file://$PWD/full pot");
    assert!(matches!(move_back(&machines), Err(MoveError::Unpackable(_))));
}

/// Things that a user does in a repository. `$f` is a file and `$t` a text that is used once.
const ACTIONS: [&str; 11] = [
    "echo $t > $f",
    "echo $t > $f; git add $f",
    "echo $t > $f; git add $f; echo $t-again > $f",
    "echo $t > new-$f",
    "echo $t > ignored-$f; echo ignored-$f >> .git/info/exclude",
    "git update-index --assume-unchanged $f; echo $t > $f",
    "git update-index --skip-worktree $f; echo $t > $f",
    "echo $t > $f; git stash",
    "git checkout --detach; echo $t > $f; git commit -am $t",
    "rm $f; mkdir $f; echo $t > $f/inner; echo $t > ignored-$f",
    "git checkout -b b$t; echo $t-1 > $f; git commit -am 1; git checkout -; echo $t-2 > $f; \
     git commit -am 2; git merge b$t",
];

/// Returns every text in the files, the index and the history that references reach.
fn texts(folder: &Path) -> std::collections::BTreeSet<String> {
    let script = "{ git rev-list --objects --all --indexed-objects HEAD $(git stash list \
                  --format=%H) | cut -c1-40 | git cat-file --batch; find . ../aside* -name .git \
                  -prune -o -type f -exec cat {} +; } | grep -a '^text-'";
    sh(folder, script).lines().map(str::to_owned).collect()
}

/// Moves into `to`, first with a lock that stops git after the files were replaced.
fn check_move(
    (from, to): (&Path, &Path),
    fails_first: bool,
    go: impl Fn() -> Result<Placed, MoveError>,
) -> bool {
    let state = || (files(to), status(to), git(to, &["ls-files", "-v", "--stage"]));
    let source = texts(from);
    let target = texts(to);
    let before = state();
    if fails_first {
        write(&to.join(".git/HEAD.lock"), "");
        drop(go());
        fs::remove_file(to.join(".git/HEAD.lock")).unwrap();
        assert_eq!(state(), before);
    }
    let is_moved = go().is_ok();
    if is_moved {
        let tree = "git rev-parse HEAD; cat new-*";
        assert_eq!(sh(to, tree), sh(from, tree));
    } else {
        assert_eq!(state(), before);
    }
    assert_eq!(texts(from), source);
    assert_eq!(target.difference(&texts(to)).next(), None);
    is_moved
}

fn actions(most: usize) -> impl Strategy<Value = Vec<(usize, bool)>> {
    vec((0..ACTIONS.len(), any::<bool>()), 0..=most)
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 16,
        rng_seed: RngSeed::Fixed(24),
        max_shrink_iters: 0,
        ..ProptestConfig::default()
    })]
    #[test]
    fn no_content_is_lost_there_and_back(
        source in actions(4),
        target in actions(1),
        later in actions(3),
        fails: (bool, bool),
    ) {
        let act = |folder: &Path, name: &str, actions: &[(usize, bool)]| {
            for (number, (action, is_old)) in actions.iter().enumerate() {
                let file = if *is_old { "old" } else { "pot.txt" };
                sh(folder, &format!("f={file} t=text-{name}{number}; {}", ACTIONS[*action]));
            }
        };
        let machines = Machines::new();
        let here = machines.repository("pot");
        let there = machines.there.user.join("pot");
        git(&machines.there.user, &["clone", "-q", here.to_str().unwrap(), "pot"]);
        commit(&here, "second");
        act(&here, "source", &source);
        act(&there, "target", &target);
        machines.pack(&here, &[]);
        let is_moved = check_move((&here, &there), fails.0, || machines.place(None));
        prop_assert!(is_moved || !target.is_empty());
        if is_moved {
            act(&there, "later", &later);
            check_move((&there, &here), fails.1, || move_back(&machines));
        }
    }
}
