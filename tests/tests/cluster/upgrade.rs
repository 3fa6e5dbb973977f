//! `nexus upgrade` installs the newer binary of another machine, and the node keeps its process id.

use std::path::{Path, PathBuf};

use nexus_tests::command;
use nexus_tests::process::{Node, Setup, TIMEOUT, text};
use nexus_tests::wait;

/// Copies the binary into a folder. `digit` replaces its major version.
fn program(folder: &Path, digit: Option<u8>) -> PathBuf {
    std::fs::create_dir(folder).unwrap();
    let to = folder.join("nexus");
    let mut bytes = std::fs::read(command::binary()).unwrap();
    if let Some(digit) = digit {
        // The compiler inlines short strings, in pieces of four bytes.
        let number = env!("CARGO_PKG_VERSION").get(..4).unwrap();
        let places: Vec<usize> = memchr::memmem::find_iter(&bytes, number).collect();
        for place in places {
            bytes[place] = digit;
        }
    }
    std::fs::write(&to, bytes).unwrap();
    // macOS kills a binary that does not match its signature.
    nexus_rt::platform::sign_binary(&to, "lan.nexus.node").unwrap();
    if digit.is_some() {
        let hook = command::binary().with_file_name("nexus-hook");
        std::fs::copy(hook, folder.join("nexus-hook")).unwrap();
    }
    let allowed = std::os::unix::fs::PermissionsExt::from_mode(0o755);
    std::fs::set_permissions(&to, allowed).unwrap();
    to
}

async fn version(program: &Path) -> String {
    let mut asks = std::process::Command::new(program);
    asks.args(["version", "--json"]);
    text(&command::run(asks).await.success().json()["version"])
}

#[tokio::test(flavor = "multi_thread")]
async fn upgrade_installs_the_newer_binary_of_another_machine() {
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let old = folder.path().join("old");
    let new = folder.path().join("new");
    let with = |binary: PathBuf| Setup { binary: Some(binary), ..Setup::default() };
    let desk = program(&old, None);
    let mut desk_node = Node::with("desk", with(desk.clone()));
    desk_node.start(&[]).await;
    let mut lap = Node::with("lap", with(program(&new, Some(b'9'))));
    lap.join_via(&desk_node, &["--voter"]).await;
    let before = version(&desk).await;
    let after = version(&new.join("nexus")).await;
    assert_ne!(before, after);

    // The status names the outdated machine, and the command to run there.
    let advice = format!("desk runs an older nexus than {after}: run `nexus upgrade` there");
    wait::until("the advice", TIMEOUT, async || {
        let shown = lap.nexus(&["status"]).await;
        if shown.stderr.contains(&advice) { Ok(()) } else { Err(shown.to_string()) }
    })
    .await;
    let offered = desk_node.nexus(&["upgrade", "--check"]).await.success();
    assert_eq!(offered.stdout, format!("lap has nexus {after}. This machine has {before}.\n"));
    let unknown = desk_node.nexus(&["upgrade", "--from", "box"]).await;
    assert!(unknown.code() == 1 && unknown.stderr.contains("the others are lap"), "{unknown}");
    assert_eq!(version(&desk).await, before, "nothing was changed");

    std::fs::write(old.join("nexus-client"), "outdated").unwrap();
    let process = desk_node.pid();
    let done = desk_node.nexus(&["upgrade", "--yes"]).await.success();
    assert_eq!(done.stdout, format!("Installed nexus {after} from lap.\n"));
    assert_eq!((version(&desk).await, desk_node.pid()), (after.clone(), process));
    assert!(old.join("nexus-hook").is_file());
    assert_eq!(std::fs::read_link(old.join("nexus-client")).unwrap(), Path::new("nexus"));
    let left: Vec<_> = std::fs::read_dir(&old).unwrap().map(|it| it.unwrap().file_name()).collect();
    assert!(left.iter().all(|name| !name.to_string_lossy().starts_with('.')), "{left:?}");
    wait::until("both as they were", TIMEOUT, async || {
        let status = lap.status().await;
        let members = status["members"].as_array().unwrap();
        let is_well = members.iter().all(|it| it["state"] == "up" && it["version"] == *after);
        let is_quiet = !status["warnings"].to_string().contains("older nexus");
        if is_well && is_quiet { Ok(()) } else { Err(status) }
    })
    .await;
    let again = desk_node.nexus(&["upgrade"]).await.success();
    assert!(again.stdout.contains("Already up to date"), "{again}");

    // A plain restart picks up a binary that was replaced by hand.
    std::fs::copy(command::binary(), old.join("next")).unwrap();
    std::fs::rename(old.join("next"), &desk).unwrap();
    let back = desk_node.nexus(&["restart"]).await.success();
    assert_eq!(back.stdout, format!("Restarted the node with nexus {before}.\n"));
    assert_eq!(desk_node.pid(), process);
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_runs_before_consent_and_a_bad_hook_installs_nothing() {
    use std::os::unix::fs::MetadataExt as _;

    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let own = folder.path().join("own");
    let other = folder.path().join("other");
    let with = |binary: PathBuf| Setup { binary: Some(binary), ..Setup::default() };
    let mut desk = Node::with("desk", with(program(&own, None)));
    desk.start(&[]).await;
    let mut lap = Node::with("lap", with(program(&other, None)));
    let mark = folder.path().join("has-run");
    let hook = format!("#!/bin/sh\n: > '{}'\n", mark.display());
    std::fs::write(other.join("nexus-hook"), hook).unwrap();
    lap.join_via(&desk, &["--learner"]).await;
    let installed = || std::fs::metadata(own.join("nexus")).unwrap().ino();
    let before = installed();
    let hash = wait::until("the offer", TIMEOUT, async || {
        let offered = desk.nexus(&["upgrade", "--from", "lap", "--check", "--json"]).await.json();
        offered["offer"]["hash"].as_str().map(str::to_owned).ok_or(offered)
    });
    let hash = hash.await;

    let unasked = desk.nexus(&["upgrade", "--from", "lap"]).await;
    assert_eq!(unasked.code(), 2, "{unasked}");
    for part in ["\"lap\"", env!("CARGO_PKG_VERSION"), &hash, "  nexus\n", "  nexus-hook\n"] {
        assert!(unasked.stderr.contains(part), "{part}: {unasked}");
    }
    let wrong = desk.nexus(&["upgrade", "--from", "lap", "--yes", "--sha256", "00"]).await;
    assert!(wrong.code() == 1 && !mark.exists(), "{wrong}");

    let accepted = desk.nexus(&["upgrade", "--from", "lap", "--sha256", &hash]).await;
    assert!(accepted.stderr.contains("nexus-hook from lap does not run here"), "{accepted}");
    assert!(mark.exists() && !own.join("nexus-hook").exists() && installed() == before);
}

/// Waits until a node reports that a machine is online with a version.
async fn wait_for_version(node: &Node, machine: &str, wanted: &str) {
    wait::until(&format!("nexus {wanted} on {machine}"), 4 * TIMEOUT, async || {
        let status = node.status().await;
        let mut members = status["members"].as_array().unwrap().iter();
        let is_it = |it: &serde_json::Value| {
            it["name"] == machine && it["state"] == "up" && it["version"] == wanted
        };
        if members.any(is_it) { Ok(()) } else { Err(status) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_command_upgrades_own_machines_and_a_sleeper_but_no_colleague() {
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let binary = |name: &str| folder.path().join(name).join("nexus");
    let [mut desk, mut lap, mut mini, mut ben] = ["desk", "lap", "mini", "ben"].map(|name| {
        let binary = Some(program(&folder.path().join(name), None));
        Node::with(name, Setup { binary, ..Setup::default() })
    });
    desk.start(&[]).await;
    lap.join_via(&desk, &["--voter", "--mine"]).await;
    mini.join_via(&desk, &["--learner", "--mine"]).await;
    ben.join_as_colleague(&desk, &["--learner"]).await;
    wait::until("the grants between lap and mini", TIMEOUT, async || {
        let mut shown = String::new();
        for node in [&lap, &mini] {
            shown += &std::fs::read_to_string(node.data().join("coding/own-machines.json"))
                .unwrap_or_default();
        }
        if shown.matches("adopted").count() == 4 { Ok(()) } else { Err(shown) }
    })
    .await;

    // A colleague's newer version reaches nobody, even if the machine claims to be the owner's.
    let before = version(&binary("desk")).await;
    let install = |digit: u8, name: &str| {
        let new = program(&folder.path().join(format!("{name}-new")), Some(digit));
        std::fs::rename(new, binary(name)).unwrap();
    };
    install(b'8', "ben");
    let pushed = ben.nexus(&["upgrade", "--all", "--json"]).await.success().json();
    let states = pushed["machines"].as_array().unwrap().iter().map(|it| &it["state"]);
    assert_eq!(Vec::from_iter(states), ["manual"; 3], "{pushed}");
    let foreign = version(&binary("ben")).await;

    mini.terminate().await;
    install(b'9', "desk");
    let after = version(&binary("desk")).await;
    let done = desk.nexus(&["upgrade", "--all"]).await.success();
    desk.follow_restart();
    for line in [
        format!("This machine runs nexus {after}."),
        format!("lap runs nexus {after}."),
        "mini is offline, and upgrades when it returns".to_owned(),
        format!("ben stays on nexus {foreign}: run `nexus upgrade` there"),
    ] {
        assert!(done.stdout.contains(&line), "{line}: {done}");
    }
    assert_eq!(version(&binary("mini")).await, before);

    // The sleeper gets the version from a machine that has followed.
    desk.terminate().await;
    mini.start(&[]).await;
    wait::until("the sleeper's upgrade", 4 * TIMEOUT, async || {
        let now = version(&binary("mini")).await;
        if now == after { Ok(()) } else { Err(now) }
    })
    .await;
    desk.start(&[]).await;
    wait_for_version(&desk, "mini", &after).await;
    assert_eq!(version(&binary("ben")).await, foreign);
}

#[tokio::test(flavor = "multi_thread")]
async fn machine_that_cannot_follow_is_reported_and_keeps_its_binary() {
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let with = |binary: PathBuf| Setup { binary: Some(binary), ..Setup::default() };
    let mut desk = Node::with("desk", with(program(&folder.path().join("desk"), Some(b'9'))));
    std::fs::write(folder.path().join("desk/nexus-hook"), "#!/bin/sh\nexit 3\n").unwrap();
    let old = program(&folder.path().join("lap"), None);
    let mut lap = Node::with("lap", with(old.clone()));
    desk.start(&[]).await;
    lap.join_via(&desk, &["--learner", "--mine"]).await;

    let failed = desk.nexus(&["upgrade", "--all"]).await;
    assert_eq!(failed.code(), 1, "{failed}");
    let line =
        format!("lap stays on nexus {}: nexus-hook from desk does", env!("CARGO_PKG_VERSION"));
    assert!(failed.stdout.contains(&line), "{failed}");
    assert_eq!(version(&old).await, env!("CARGO_PKG_VERSION"));
}
