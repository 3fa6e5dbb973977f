//! `ops/install.sh`, with which `ops/up` copies the binaries out of the build cache.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::Path;
use std::process::Command;

use nexus_tests::command::{Output, binary, run, scratch};

async fn install(folder: &Path) -> Output {
    let mut bash = Command::new("bash");
    bash.args(["-c", r#". ../ops/needs.sh; . ../ops/install.sh; install_binaries "$@""#, "-"]);
    bash.arg(binary().parent().unwrap()).arg(folder);
    run(bash).await
}

#[tokio::test]
async fn a_link_into_the_cache_is_replaced_by_a_stripped_copy_once() {
    let folder = tempfile::tempdir_in(scratch()).unwrap();
    let nexus = folder.path().join("nexus");
    std::os::unix::fs::symlink(binary(), &nexus).unwrap();
    let _ended = install(folder.path()).await.success();
    let copy = nexus.symlink_metadata().unwrap();
    assert!(copy.is_file() && copy.len() < binary().metadata().unwrap().len());
    assert!(["nexus-hook", "nexus-client"].iter().all(|name| folder.path().join(name).is_file()));
    assert!(Command::new(&nexus).arg("version").output().unwrap().status.success());
    let _ended = install(folder.path()).await.success();
    assert_eq!(nexus.metadata().unwrap().ino(), copy.ino());
}

#[tokio::test]
async fn another_program_and_a_newer_version_are_kept() {
    for (script, reason) in [
        ("#!/bin/sh\necho nexus 0.0.1", "is another program"),
        ("#!/bin/sh\necho nexus 99.0.0 # NEXUS_ROOT", "newer than this checkout"),
    ] {
        let folder = tempfile::tempdir_in(scratch()).unwrap();
        let nexus = folder.path().join("nexus");
        fs::write(&nexus, script).unwrap();
        fs::set_permissions(&nexus, fs::Permissions::from_mode(0o755)).unwrap();
        let ended = install(folder.path()).await;
        assert!(ended.code() == 1 && ended.stderr.contains(reason), "{ended}");
        assert_eq!(fs::read_to_string(nexus).unwrap(), script);
    }
}

#[tokio::test]
async fn copies_are_signed_on_macos() {
    let folder = tempfile::tempdir_in(scratch()).unwrap();
    let script = r#"uname() { echo Darwin; }; strip() { touch "$2"; }; codesign() { echo "$5"; }
        . ../ops/needs.sh; . ../ops/install.sh; install_binaries "$@""#;
    let mut bash = Command::new("bash");
    bash.args(["-c", script, "-"]).arg(binary().parent().unwrap()).arg(folder.path());
    let signed = run(bash).await.success().stdout;
    assert_eq!(signed, "lan.nexus.client\nlan.nexus.hook\nlan.nexus.node\n");
    let plist = fs::read_to_string("../node/Info.plist").unwrap();
    assert!(plist.contains("<string>lan.nexus.node</string>"), "{plist}");
}

#[tokio::test]
async fn optimised_build_is_remembered_and_kept() {
    let home = tempfile::tempdir_in(scratch()).unwrap();
    let choose = async |flag: &str| {
        let mut bash = Command::new("bash");
        bash.args(["-c", r#". ../ops/needs.sh; . ../ops/install.sh; choose_build ~ "$0""#, flag]);
        bash.env("HOME", home.path());
        run(bash).await.success().stdout.trim().to_owned()
    };
    for (flag, build) in
        [("", "quick"), ("release", "release"), ("", "release"), ("quick", "quick")]
    {
        assert_eq!(choose(flag).await, build, "{flag}");
    }
    for (script, build) in [
        ("echo nexus 3.0", "quick"),
        ("echo 'nexus 0.19.0 (quick build)' # NEXUS_ROOT", "quick"),
        ("echo nexus 0.19.0 # NEXUS_ROOT", "release"),
    ] {
        nexus_tests::repos::write_script(
            &home.path().join("nexus"),
            &format!("#!/bin/sh\n{script}"),
        );
        assert_eq!(choose("").await, build, "{script}");
    }
}
