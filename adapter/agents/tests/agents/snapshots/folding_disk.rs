//! Work on a disk that ignores letter case and decomposes Unicode, which FUSE provides.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use super::results;
use crate::runs::skip::skip;
use crate::workspaces::support::{Shop, done, git, write};

struct FoldingDisk {
    server: Child,
    /// The stored files, and the mount point.
    folders: [TempDir; 2],
}

impl FoldingDisk {
    fn mount() -> Option<Self> {
        let folders = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let mut command = Command::new("/usr/bin/python3");
        command.args(["-c", include_str!("folding_disk.py")]).stdout(Stdio::piped());
        let server = command.args(folders.iter().map(TempDir::path)).spawn().ok();
        let mut disk = server.map(|server| Self { server, folders });
        let output = disk.as_mut().and_then(|disk| disk.server.stdout.take());
        if output.and_then(|output| BufReader::new(output).lines().next()).is_none() {
            skip("a disk that ignores case", "it needs python3-fusepy, and access to /dev/fuse");
            return None;
        }
        disk
    }

    /// Returns a clone of a commit that has these files, as a colleague on Linux would push it.
    fn shop(&self, names: &[&str]) -> Shop {
        let shop = Shop::in_folder(tempfile::tempdir_in(&self.folders[1]).unwrap());
        let colleague = Shop::new();
        names.iter().for_each(|name| drop(colleague.advance(name, name)));
        git(&shop.clone, &["fetch", "-q", colleague.clone.to_str().unwrap()]);
        git(&shop.clone, &["reset", "-q", "--hard", "FETCH_HEAD"]);
        shop
    }
}

impl Drop for FoldingDisk {
    fn drop(&mut self) {
        kill_process(Pid::from_child(&self.server), Signal::TERM).ok();
        self.server.wait().ok();
    }
}

fn assert_changes(shop: &Shop, work: impl Fn(&Path), expected: &[&str]) {
    let results = results(shop, |folder, checkpoint| {
        checkpoint();
        work(folder);
        checkpoint();
    });
    for (flow, changes) in results {
        let found: Vec<_> = changes.lines().filter_map(|line| line.rsplit(' ').next()).collect();
        assert_eq!(found, expected, "{flow}");
    }
}

#[test]
fn rename_of_letter_case_is_a_rename() {
    let Some(disk) = FoldingDisk::mount() else { return };
    let work = |folder: &Path| {
        git(folder, &["mv", "button.js", "Button.js"]);
        fs::rename(folder.join("menu.js"), folder.join("Menu.js")).unwrap();
        fs::rename(folder.join("ui"), folder.join("UI")).unwrap();
        write(&folder.join(".ENV"), "ignored in any case");
    };
    let expected =
        ["A\tButton.js", "A\tMenu.js", "A\tUI/a", "D\tbutton.js", "D\tmenu.js", "D\tui/a"];
    assert_changes(&disk.shop(&["button.js", "menu.js", "ui/a"]), work, &expected);
}

#[test]
fn names_that_the_disk_merges_or_normalises_are_not_changes() {
    let Some(disk) = FoldingDisk::mount() else { return };
    let shop =
        disk.shop(&["NOTES", "notes", "PLAN", "plan", "Docs/a", "docs/b", "café/a", "café/b"]);
    let work = |folder: &Path| {
        for name in ["plan", "docs/b", "café/b", "café/new"] {
            write(&folder.join(name), "changed");
        }
    };
    assert_changes(&shop, work, &["M\tcafé/b", "A\tcafé/new", "M\tdocs/b", "M\tplan"]);
    let base = shop.publish();
    let notes = done(&shop.workspace("task"), &base, &base).2;
    assert!(notes.ends_with("other files: NOTES, PLAN.") && !notes.contains('\n'), "{notes}");
}

#[test]
fn deleting_a_file_keeps_its_hidden_namesake() {
    let Some(disk) = FoldingDisk::mount() else { return };
    let work = |folder: &Path| fs::remove_file(folder.join("notes")).unwrap();
    assert_changes(&disk.shop(&["NOTES", "notes"]), work, &["D\tnotes"]);
}

#[test]
fn exception_to_an_ignore_rule_matches_in_any_case() {
    let Some(disk) = FoldingDisk::mount() else { return };
    let work = |folder: &Path| {
        write(&folder.join("art/.gitignore"), "*\n!*.png\n");
        write(&folder.join("art/logo.PNG"), "new");
    };
    assert_changes(&disk.shop(&["a"]), work, &["A\tart/logo.PNG"]);
}
