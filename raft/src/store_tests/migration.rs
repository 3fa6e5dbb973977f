//! The migration at a node's start: kills between its steps, and a damaged old state.

use std::fs;
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::Command;

use nexus_domain::digest::{self, Digests};
use nexus_domain::{STATE_VERSION, system};

use super::{Script, Stores, names};
use crate::conversion::is_pending;
use crate::start::old_state::migrate_if_older;
use crate::store::StoreError;
use crate::store::failpoint::arm;
use crate::store::folder::copy_all;
use crate::store::rocks::{self, Direct};
use crate::store::state::StateStore;

const NEXT_VERSION: u32 = STATE_VERSION + 1;
/// The variable that gives the child process its point and its folder.
const TASK: &str = "NEXUS_MIGRATION_TASK";
/// The points at which the process dies, and whether the migrated state is in use by then.
const POINTS: [(&str, bool); 9] = [
    ("install.folder", false),
    ("install.filled", false),
    ("migrate.step", false),
    ("migrate.kept", false),
    ("install.opened", false),
    ("file.written", false),
    ("file.renamed", true),
    ("install.named", true),
    ("install.swapped", true),
];

/// Writes a folder of today's release, and returns its digests.
async fn write_folder(data: &Path) -> Digests {
    let script = Script::new(29, 300);
    let mut stores = Stores::open(data).unwrap();
    let entries = script.range(1, 0..script.last());
    stores.append(entries.clone()).await;
    stores.apply(entries).await;
    stores.state.current().flush().unwrap();
    stores.digests()
}

fn open(data: &Path) -> StateStore {
    StateStore::open(data, &rocks::cache()).unwrap().with_version(NEXT_VERSION)
}

/// Migrates a folder, and returns the digests of the result and of the kept state.
fn migrate(data: &Path) -> (Digests, Digests) {
    let state = open(data);
    migrate_if_older(&state, None).unwrap();
    let generation = state.current();
    assert!(is_pending(&*generation).unwrap());
    assert_eq!(digest::read(&*generation), digest::recompute(&*generation));

    let kept = state.root().join(format!("before-{NEXT_VERSION}"));
    let kept = rocksdb::DB::open_for_read_only(&rocksdb::Options::default(), kept, false).unwrap();
    (digest::read(&*generation).unwrap(), digest::recompute(&Direct(&kept)).unwrap())
}

/// The child process; does nothing unless the test below started it.
#[test]
#[ignore = "started by the test of killed migrations as a process of its own"]
fn child() {
    let Some(task) = std::env::var_os(TASK) else { return };
    let (point, data) = task.to_str().unwrap().split_once(';').unwrap();
    let state = open(Path::new(data));
    arm(point, 1);
    migrate_if_older(&state, None).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn killed_migration_is_repeated_with_the_same_result() {
    let original = tempfile::tempdir().unwrap();
    let old = write_folder(original.path()).await;
    let copy = || {
        let folder = tempfile::tempdir().unwrap();
        copy_all(original.path(), folder.path());
        folder
    };
    let (new, kept) = migrate(copy().path());
    assert_eq!(kept, old);

    for (point, is_switched) in POINTS {
        let data = copy();
        let output = Command::new(std::env::current_exe().unwrap())
            .args(["--exact", "store_tests::migration::child", "--ignored"])
            .env(TASK, format!("{point};{}", data.path().display()))
            .output()
            .unwrap();
        assert_eq!(output.status.signal(), Some(9), "{point}: {output:?}");

        let found = digest::recompute(&*open(data.path()).current()).unwrap();
        assert_eq!(found, if is_switched { new } else { old }, "{point}");
        assert_eq!(migrate(data.path()), (new, old), "{point}");
        assert_eq!(names(&data.path().join("state"), "g-").len(), 1, "{point}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_state_is_not_migrated() {
    let data = tempfile::tempdir().unwrap();
    write_folder(data.path()).await;
    let root = data.path().join("state");
    let generation = root.join(&names(&root, "g-")[0]);
    let tables = names(&generation, "").into_iter().filter(|name| name.ends_with(".sst"));
    let table = tables.map(|name| generation.join(name)).next().unwrap();
    let intact = fs::read(&table).unwrap();
    let mut damaged = intact.clone();
    damaged[intact.len() / 2] ^= 1;
    fs::write(&table, damaged).unwrap();

    let error = migrate_if_older(&open(data.path()), None).unwrap_err();
    assert!(matches!(error, StoreError::Migration { .. }), "{error}");
    assert_eq!(names(&root, ""), ["CURRENT", "g-000001"]);
    assert_eq!(system::state_version(&*open(data.path()).current()), Ok(STATE_VERSION));

    fs::write(&table, intact).unwrap();
    migrate(data.path());
}
