//! The install script of a release: its choice of archive, and the downloads that it refuses.

#![cfg(target_os = "linux")]

use std::process::Command;

use nexus_tests::command::{Output, clients, run, scratch};

/// Creates a release whose binaries print their platform, and defines `shim NAME COMMAND`.
const RELEASE: &str = r#"
set -e
mkdir -p release/files shims bin
cd release
for platform in linux-x86_64-glibc2.28 linux-aarch64-glibc2.28 macos-aarch64 macos-x86_64; do
    for name in nexus nexus-hook nexus-client; do
        printf '#!/bin/sh\necho %s\n' $platform >files/$name
    done
    chmod +x files/*
    tar -czf nexus-1.0.0-$platform.tar.gz files
done
sha256sum *.tar.gz >SHA256SUMS
cd ..
printf '#!/bin/sh\necho old # NEXUS_ROOT\n' >bin/nexus
chmod +x bin/nexus
shim() { printf '#!/bin/sh\n%s\n' "$2" >shims/$1; chmod +x shims/$1; }
machine() { shim uname "[ \$1 = -s ] && echo $1 || echo $2"; }
machine Linux x86_64
shim codesign true
PATH=$PWD/shims:$PATH
"#;

/// Installs over an old version. Prints the folder's files, and the output of its `nexus`.
const INSTALL: &str = r#"
trap 'ls -A bin; bin/nexus' EXIT
sh "$0" --from release --to bin
"#;

async fn install(preparation: &str) -> Output {
    let folder = tempfile::tempdir_in(scratch()).unwrap();
    let mut command = Command::new("sh");
    command.arg("-c").arg(format!("{RELEASE}{preparation}{INSTALL}"));
    command.arg(clients().join("../../ops/packaging/install.sh")).current_dir(folder.path());
    run(command).await
}

#[tokio::test]
async fn script_selects_the_archive_for_the_platform() {
    for (preparation, platform) in [
        ("machine Linux x86_64", "linux-x86_64-glibc2.28"),
        ("machine Linux aarch64", "linux-aarch64-glibc2.28"),
        ("machine Darwin arm64", "macos-aarch64"),
        ("machine Darwin x86_64", "macos-x86_64"),
        ("machine Darwin x86_64; shim sysctl 'echo 1'", "macos-aarch64"),
    ] {
        let output = install(preparation).await;
        assert_eq!(output.code(), 0, "{output}");
        assert_eq!(output.stdout, format!("nexus\nnexus-client\nnexus-hook\n{platform}\n"));
    }
}

#[tokio::test]
async fn failed_installation_keeps_the_old_binary() {
    for (preparation, error) in [
        ("echo damage | tee -a release/*.gz >/dev/null", "has the wrong checksum"),
        ("rm release/SHA256SUMS", "cannot download release/SHA256SUMS"),
        ("machine Linux mips", "has no archive for linux-mips"),
        ("machine MINGW64_NT x86_64", "run this script in WSL 2"),
        ("shim getconf 'echo glibc 2.17'", "this system has 2.17"),
        ("shim getconf false", "this system has none"),
        (
            "sed -i '1a [ $1 ] && exec echo nexus 9.0.0' bin/nexus",
            "9.0.0 is installed, and is newer",
        ),
        ("sed -i s/NEXUS_ROOT// bin/nexus", "is another program"),
    ] {
        let output = install(preparation).await;
        assert!(output.code() == 1 && output.stderr.contains(error), "{error}: {output}");
        assert_eq!(output.stdout, "nexus\nold\n", "{error}");
    }
}
