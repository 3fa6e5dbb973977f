//! Installation: each package in an empty home, and the invite's one-line command with its errors.
//!
//! Whatever would write outside a test's folder runs in a mount namespace, which needs root.

#![cfg(target_os = "linux")]

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use nexus_tests::command::{Output, Running, binary, clients, run, scratch};
use nexus_tests::process::{Node, TIMEOUT, text};
use nexus_tests::{skip, wait};
use serde_json::json;
use tempfile::TempDir;

/// The deadline for packing, which compresses the debug binaries four times.
const PACK_TIMEOUT: Duration = Duration::from_secs(400);

/// A user's first commands, from starting the node to stopping it.
const FIRST_STEPS: &str = r#"
set -eu
command -v nexus | grep -q "^$1"
nexus-client --version | grep -q "^nexus-client "
mkdir -p "$HOME/.claude"
nexus up --detach
nexus install claude
nexus status
echo '{"jsonrpc":"2.0","id":1,"method":"ping"}' | nexus mcp | grep -q '"result"'
nexus uninstall
nexus down
[ -e "$HOME/.local/share/n2n-nexus/member" ]
echo "all is as said"
"#;

/// An empty home, with settings that keep a node to this machine and off the usual ports.
fn home() -> TempDir {
    let home = tempfile::tempdir_in(scratch()).unwrap();
    let data = home.path().join(".local/share/n2n-nexus");
    std::fs::create_dir_all(&data).unwrap();
    let settings = json!({"http": "127.0.0.1:0", "cluster": "127.0.0.1:0", "mdns": false});
    std::fs::write(data.join("settings.json"), settings.to_string()).unwrap();
    home
}

/// Returns a shell in an empty home, with these folders before the system's on its path.
fn shell(home: &Path, path: &[PathBuf], script: &str) -> Command {
    let mut folders: Vec<String> = path.iter().map(|it| it.display().to_string()).collect();
    folders.extend(["/usr/local/bin", "/usr/bin", "/bin"].map(str::to_owned));
    let mut command = Command::new("sh");
    command.args(["-c", script]).env_clear();
    command.env("HOME", home).env("USER", "tester").env("PATH", folders.join(":"));
    command
}

fn only(folder: &Path, end: &str) -> PathBuf {
    let files = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let mut found: Vec<_> = files.filter(|path| path.to_string_lossy().ends_with(end)).collect();
    assert_eq!(found.len(), 1, "{end}: {found:?}");
    found.remove(0)
}

/// Checks the checksums, the formula, the pre-down script, the installer and the hardening.
async fn check_release_files(packages: &Path) {
    const CHECKS: &str = r#"
set -eux
sha256sum --check SHA256SUMS
[ "$(wc -l <SHA256SUMS)" = 6 ]
grep "$(sha256sum *.tar.gz | cut -c -64)" nexus-lan.rb
grep "https://example.invalid/nexus/releases/download/v.*/$(ls *.tar.gz)" nexus-lan.rb
grep '^RELEASE_URL="https://example.invalid/' install.sh
dpkg-deb --contents *.deb | grep '^-rwxr-xr-x root/root .*/pre-down.d/50-nexus$'
sh install.sh --from . --to installed
readelf --file-header --program-headers --dynamic installed/nexus >headers
for property in 'Type: *DYN' GNU_RELRO 'FLAGS.*NOW'; do grep "$property" headers; done
"#;
    let mut command = shell(packages, &[], CHECKS);
    command.current_dir(packages);
    let checked = Running::start(command).wait(PACK_TIMEOUT).await;
    assert_eq!(checked.code(), 0, "{checked}");
}

#[tokio::test]
async fn each_package_installs_runs_and_uninstalls() {
    let packages = tempfile::tempdir_in(scratch()).unwrap();
    let mut pack = Command::new(clients().join("../../ops/package"));
    pack.arg("--from").arg(binary().parent().unwrap()).arg("--to").arg(packages.path());
    pack.args(["--test", "none", "--repository", "https://example.invalid/nexus"]);
    let packed = Running::start(pack).wait(PACK_TIMEOUT).await;
    assert_eq!(packed.code(), 0, "{packed}");
    let packages = packages.path();
    check_release_files(packages).await;
    let archive = only(packages, ".tar.gz");
    let own = only(packages, concat!("x64-", env!("CARGO_PKG_VERSION"), ".tgz"));
    let all = only(packages, concat!("lan-", env!("CARGO_PKG_VERSION"), ".tgz"));
    let debian = only(packages, ".deb");
    let wheel = only(packages, ".whl");
    let at = |path: &Path| path.display().to_string();
    for (needs, name, install, bin, remove) in [
        (
            "tar",
            "archive",
            format!("tar -xzf {} -C $P --strip-components=1", at(&archive)),
            "",
            "rm -r $P/*".to_owned(),
        ),
        (
            "dpkg-deb",
            "Debian",
            format!("dpkg-deb -x {} $P", at(&debian)),
            "usr/bin",
            "rm -r $P/usr".to_owned(),
        ),
        (
            "npm",
            "npm",
            format!("npm install --offline --no-audit --prefix $P {} {}", at(&own), at(&all)),
            "node_modules/.bin",
            "npm uninstall --offline --no-audit --prefix $P nexus-lan nexus-lan-linux-x64"
                .to_owned(),
        ),
        (
            "python3",
            "Python",
            format!("python3 -m venv $P && $P/bin/pip install --no-index {}", at(&wheel)),
            "bin",
            "$P/bin/pip uninstall -y nexus-lan".to_owned(),
        ),
    ] {
        let home = home();
        let place = home.path().join("place");
        std::fs::create_dir(&place).unwrap();
        let step = |script: &str| {
            let mut command = shell(home.path(), &[place.join(bin)], script);
            command.env("P", &place).args(["sh".as_ref(), place.as_os_str()]);
            run(command)
        };
        if step(&format!("command -v {needs}")).await.code() != 0 {
            skip(&format!("the package for {name}"), format!("{needs} is missing"));
            continue;
        }
        let installed = step(&install).await;
        assert_eq!(installed.code(), 0, "{name}: {installed}");
        let ended = step(FIRST_STEPS).await;
        assert!(ended.code() == 0 && ended.stdout.ends_with("all is as said\n"), "{name}: {ended}");
        assert!(!ended.stderr.contains("is not on your PATH"), "{name}: {ended}");
        let removed = step(&remove).await;
        assert_eq!(removed.code(), 0, "{name}: {removed}");
        let left = step("find $P -name 'nexus*' | grep -v '/doc/' || true").await;
        assert_eq!(left.stdout, "", "{name}");
    }
}

/// Runs the invite's command in an empty home, after the shell commands in `before`.
async fn paste(home: &Path, before: &str, line: &str) -> Output {
    let shims = home.join("shims");
    std::fs::create_dir_all(&shims).unwrap();
    let script = format!("{before}\n{line}");
    let inner = shell(home, &[shims], &script);
    // As root, the program goes where all users find it.
    let mut command = Command::new("unshare");
    command.args([
        "--mount",
        "sh",
        "-c",
        "mount -t tmpfs none /usr/local/bin && exec \"$@\"",
        "sh",
    ]);
    command.arg(inner.get_program()).args(inner.get_args()).env_clear();
    command.envs(inner.get_envs().filter_map(|(name, value)| Some((name, value?))));
    run(command).await
}

#[tokio::test(flavor = "multi_thread")]
async fn invite_command_installs_nexus_and_joins() {
    let can = Command::new("unshare").args(["--mount", "true"]).output();
    if !can.is_ok_and(|ended| ended.status.success()) {
        skip("the pasted line", "a mount namespace needs root");
        return;
    }
    let node = Node::bootstrap("desk").await;
    // A program for machines with another processor.
    let programs = node.data().join("programs");
    std::fs::create_dir_all(programs.join("other")).unwrap();
    std::fs::write(programs.join("other/nexus"), "#!/bin/sh\necho \"it runs: $*\"\n").unwrap();
    let archive = programs.join("nexus-0.2.0-linux-mips-glibc2.28.tar.gz");
    let mut pack = Command::new("tar");
    pack.arg("-czf").arg(archive).arg("-C").arg(&programs).arg("other");
    assert_eq!(run(pack).await.code(), 0);
    let made = node.invite(&["--voter"]).await;
    let line = text(&made["line"]);
    let code = text(&made["code"]);

    // Unsupported systems and bad codes fail with a clear error.
    let shim = |name: &str, says: &str| {
        format!(
            "printf '#!/bin/sh\\necho {says}\\n' >$HOME/shims/{name}; chmod +x $HOME/shims/{name}"
        )
    };
    for (before, line, says) in [
        (shim("uname", "FreeBSD"), line.clone(), "this machine is FreeBSD"),
        (shim("getconf", "glibc 2.17"), line.clone(), "this system has\n2.17"),
        (shim("getconf", ""), line.clone(), "this system has none"),
        (String::new(), line.replace(&code, ""), "the invite code is missing"),
        (shim("sha256sum", "no"), line.clone(), "has the wrong checksum"),
        (String::new(), line.replace(&code, "nexus1.voter.a.b.c"), "but the join failed"),
    ] {
        let home = home();
        let ended = paste(home.path(), &before, &line).await;
        assert!(ended.code() != 0 && ended.stderr.contains(says), "{says}: {ended}");
    }
    assert_eq!(node.status().await["members"].as_array().unwrap().len(), 1);
    let other = home();
    let mips = shim("uname", "$([ $1 = -m ] && echo mips || echo Linux)");
    let ended = paste(other.path(), &mips, &line).await;
    assert!(ended.code() == 0 && ended.stdout.contains("it runs: join"), "{ended}");

    let home = home();
    let after = "\nnexus status && nexus down && ls /usr/local/bin";
    // The first address, such as that of another network, does not answer.
    let with_dead_address = line.replace("for a in ", "for a in '127.0.0.1:1' ");
    let ended = paste(home.path(), "", &format!("{with_dead_address}{after}")).await;
    assert_eq!(ended.code(), 0, "{ended}");
    assert!(ended.stderr.contains("This machine has joined the cluster of desk"), "{ended}");
    assert!(ended.stdout.ends_with("nexus\nnexus-hook\n"), "{ended}");

    // Once the invite is used, the binary is no longer served.
    let url = format!("http://{}/", line.split('\'').nth(1).unwrap());
    wait::until("the end of the handout", TIMEOUT, async || {
        let answer = node.http().client().get(&url).send().await;
        if answer.is_err() { Ok(()) } else { Err(format!("{answer:?}")) }
    })
    .await;
    let other = self::home();
    let ended = paste(other.path(), "", &line).await;
    assert!(ended.code() != 0 && ended.stderr.contains("desk does not answer"), "{ended}");
    assert!(ended.stderr.contains("sudo ufw allow"), "{ended}");
}

/// Leaves only the tools of a Mac that has no `sha256sum` on the path.
const AS_MAC: &str = r#"
cd "$HOME/shims"
for tool in sh mktemp curl wget shasum id mkdir gzip tar rm mv; do
    if command -v $tool >/dev/null; then ln -s "$(command -v $tool)" .; fi
done
printf '#!/bin/sh\n[ $1 = -m ] && echo arm64 || echo Darwin\n' >uname
printf '#!/bin/sh\necho signed as $5\n' >codesign
chmod +x uname codesign
PATH=$PWD
"#;

#[tokio::test(flavor = "multi_thread")]
async fn a_mac_gets_its_own_archive_and_verifies_it_with_shasum() {
    let can = Command::new("unshare").args(["--mount", "shasum", "--version"]).output();
    if !can.is_ok_and(|ended| ended.status.success()) {
        skip("the pasted line on a simulated Mac", "it needs root and shasum");
        return;
    }
    let node = Node::bootstrap("desk").await;
    let assert_refused = async |words: &str| {
        let line = text(&node.invite(&["--voter"]).await["line"]);
        let ended = paste(home().path(), AS_MAC, &line).await;
        assert!(ended.code() != 0 && ended.stderr.contains(words), "{ended}");
    };
    // This invite stays open while the archive is added.
    assert_refused("`ops/package --target macos-aarch64`").await;
    let programs = node.data().join("programs");
    std::fs::create_dir_all(programs.join("mac")).unwrap();
    std::fs::write(programs.join("mac/nexus"), "#!/bin/sh\necho \"it runs: $*\"\n").unwrap();
    let mut pack = Command::new("tar");
    pack.current_dir(&programs).args(["-czf", "nexus-0.8.0-macos-aarch64.tar.gz", "mac"]);
    assert_eq!(run(pack).await.code(), 0);
    let made = node.invite(&["--voter"]).await;
    assert!(made["platforms"][0] == "Darwin arm64" && made["warnings"].is_null(), "{made}");
    let line = text(&made["line"]);

    let ended = paste(home().path(), AS_MAC, &line).await;
    let expected = "signed as lan.nexus.node\nit runs: join";
    assert!(ended.code() == 0 && ended.stdout.starts_with(expected), "{ended}");
    assert!(ended.stdout.contains("it runs: setup --yes --service --node-only"), "{ended}");

    let hash = line.split('"').nth(1).unwrap().split(' ').next().unwrap();
    let ended = paste(home().path(), AS_MAC, &line.replace(hash, &"0".repeat(64))).await;
    assert!(ended.code() != 0 && ended.stdout.is_empty(), "{ended}");

    std::fs::write(programs.join("SHA256SUMS"), "00  nexus-0.8.0-macos-aarch64.tar.gz\n").unwrap();
    assert_refused("the archive for Darwin arm64 on desk is damaged").await;
    let ended = node.nexus(&["invite"]).await.success();
    for words in ["available for Linux", "cannot serve Darwin arm64", "the checksum differs"] {
        assert!(ended.stderr.contains(words), "{words}: {ended}");
    }
}
