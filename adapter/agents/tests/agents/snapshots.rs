//! Tasks, checkpoints, offers and moves make the same tree from the same work, on any kind of disk.

#[cfg(target_os = "linux")]
mod folding_disk;

use std::fs;
use std::path::Path;

use nexus_agents::repos::{Isolation, Workspace};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;

use crate::transfer::any::{Kind, kind, put};
use crate::transfer::support::Machines;
use crate::workspaces::support::{Shop, commit, done, git};

/// One action of an agent.
#[derive(Debug, Clone)]
enum Step {
    /// Replaces whatever is at a path, even a folder.
    Put(&'static str, Kind),
    Stage,
    IntendToAdd,
    Commit,
}

impl Step {
    fn apply(&self, folder: &Path) {
        match self {
            Self::Put(name, kind) => {
                fs::remove_dir_all(folder.join(name)).ok();
                for parent in Path::new(name).ancestors().skip(1) {
                    fs::remove_file(folder.join(parent)).ok();
                }
                put(folder, &[name.as_bytes().to_vec()], kind);
            }
            Self::Stage => drop(git(folder, &["add", "--all"])),
            Self::IntendToAdd => drop(git(folder, &["add", "--intent-to-add", "."])),
            Self::Commit => commit(folder, "step"),
        }
    }
}

fn step() -> impl Strategy<Value = Step> {
    let names =
        &["a", "a/b", "a/b/c", "cart.txt", "-n", ":(top)*", "ö\n x/y", "out/x", "a/.env"][..];
    prop_oneof![
        4 => (select(names), kind()).prop_map(|(name, kind)| Step::Put(name, kind)),
        1 => select(vec![Step::Stage, Step::IntendToAdd, Step::Commit]),
    ]
}

/// Does the same work in each kind of folder, and returns the files that come out of each. The
/// second argument of `work` takes a checkpoint.
fn results(shop: &Shop, work: impl Fn(&Path, &dyn Fn())) -> [(&'static str, String); 3] {
    let base = shop.publish();
    let changes = |folder: &Path, to: &str| {
        git(folder, &["-c", "core.quotePath=false", "diff-tree", "-r", &base, to])
    };
    let work_in = |workspace: &Workspace| {
        workspace.create("task/1", &base).unwrap();
        work(workspace.folder(), &|| drop(workspace.snapshot(&base).unwrap()));
    };
    let task = shop.workspace("task");
    work_in(&task);
    let confined = shop.workspace("confined").with_isolation(Isolation::Sandbox);
    work_in(&confined);

    work(&shop.clone, &|| {});
    let machines = Machines::new();
    machines.pack(&shop.clone, &[]);
    let moved = machines.place(Some(&machines.there.user.join("shop"))).unwrap().folder;
    commit(&moved, "arrived");
    [
        ("task", changes(task.folder(), &done(&task, &base, &base).1)),
        ("checkpoint", changes(task.folder(), &confined.snapshot(&base).unwrap().commit)),
        ("move", changes(&moved, "HEAD")),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 12,
        rng_seed: RngSeed::Fixed(41),
        max_shrink_iters: 20,
        ..ProptestConfig::default()
    })]
    #[test]
    fn every_flow_gives_the_tree_of_git_add(old in vec(step(), 0..8), new in vec(step(), 1..12)) {
        let shop = Shop::new();
        old.iter().chain([&Step::Commit]).for_each(|step| step.apply(&shop.clone));
        let base = shop.publish();
        let results = results(&shop, |folder, checkpoint| {
            for steps in new.chunks(4) {
                checkpoint();
                steps.iter().for_each(|step| step.apply(folder));
            }
        });
        commit(&shop.clone, "expected");
        let compare = ["-c", "core.quotePath=false", "diff-tree", "-r", &base, "HEAD"];
        for (flow, changes) in results {
            prop_assert_eq!(changes, git(&shop.clone, &compare), "{}", flow);
        }
    }
}
