//! The new binaries of an upgrade, in a temporary folder beside the installed ones.
//!
//! They are unpacked and hashed without being executable, run only after the user has accepted
//! them, and installed only after both have passed.

use std::fs::{self, File};
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, ensure};
use data_encoding::HEXLOWER;
use flate2::read::GzDecoder;
use nexus_contract::upgrade::BinaryOffer;
use nexus_vendors::install::CLIENT_BINARY;
use serde::Serialize;
use sha2::{Digest as _, Sha256};
use tempfile::TempDir;

use crate::{Failure, LocalArgs};

/// The names of the binaries in the archive.
const PROGRAM: &str = "nexus";
const HOOK: &str = "nexus-hook";
/// The largest unpacked archive, many times the size of the binaries. A larger one is refused.
const ARCHIVE_BYTES_MAX: u64 = 2 << 30;

/// An unpacked binary.
#[derive(Debug, Serialize)]
pub(super) struct Binary {
    /// `nexus` or `nexus-hook`.
    pub(super) name: &'static str,
    /// Its hash, in hexadecimal.
    pub(super) sha256: String,
}

/// The installed binary, and the folder for the new ones.
pub(super) struct Staging {
    program: PathBuf,
    folder: TempDir,
}

impl Staging {
    /// Creates the folder, which shows before the download that the binary can be replaced.
    pub(super) fn beside(program: &Path, local: &LocalArgs) -> Result<Self, Failure> {
        let parent = program.parent().unwrap_or_else(|| Path::new("/"));
        let folder = tempfile::Builder::new().prefix(".nexus-").tempdir_in(parent);
        let folder = folder.map_err(|error| {
            let data = local.folder().map(|folder| folder.path().display().to_string());
            anyhow::anyhow!(
                "cannot replace {} ({error}). Upgrade the package that installed it and run `nexus \
                 restart`, or run `sudo nexus upgrade --data '{}'`",
                program.display(),
                data.unwrap_or_default()
            )
        })?;
        Ok(Self { program: program.to_owned(), folder })
    }

    /// Returns the path of a file in the folder.
    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Unpacks the binaries and checks the archive's hash. Runs nothing.
    pub(super) fn unpack(
        &self,
        archive: &Path,
        offer: &BinaryOffer,
    ) -> anyhow::Result<Vec<Binary>> {
        let unpack = || {
            let packed = GzDecoder::new(BufReader::new(File::open(archive)?));
            let mut read = Hashed::new(packed.take(ARCHIVE_BYTES_MAX));
            let mut binaries = Vec::new();
            for entry in tar::Archive::new(&mut read).entries()? {
                let entry = entry?;
                let path = entry.path()?.into_owned();
                let name = [PROGRAM, HOOK].into_iter().find(|name| path == Path::new(name));
                let name = if entry.header().entry_type().is_file() { name } else { None };
                let name = name.with_context(|| format!("unexpected entry {path:?}"))?;
                let mut entry = Hashed::new(entry);
                io::copy(&mut entry, &mut File::create_new(self.path(name))?)?;
                binaries.push(Binary { name, sha256: entry.finish() });
            }
            // The padding after the last file counts towards the hash.
            io::copy(&mut read, &mut io::sink())?;
            ensure!(read.finish() == offer.hash, "its hash is not the one that was offered");
            ensure!(binaries.iter().any(|it| it.name == PROGRAM), "it has no {PROGRAM}");
            Ok(binaries)
        };
        unpack()
            .with_context(|| format!("invalid archive from {}; nothing was changed", offer.from))
    }

    /// Signs the binaries on macOS, which records the Local Network permission by identifier. The
    /// identifiers are also in `ops/install.sh`, `node/handout/join.sh` and `node/Info.plist`.
    pub(super) fn sign(&self, binaries: &[Binary]) -> anyhow::Result<()> {
        for Binary { name, .. } in binaries {
            let identifier = if *name == PROGRAM { "lan.nexus.node" } else { "lan.nexus.hook" };
            nexus_rt::platform::sign_binary(&self.path(name), identifier)
                .with_context(|| format!("cannot sign {name}"))?;
        }
        Ok(())
    }

    /// Runs each binary once, to check that it works here and is what the offer says.
    pub(super) fn test(&self, binaries: &[Binary], offer: &BinaryOffer) -> anyhow::Result<()> {
        for Binary { name, .. } in binaries {
            let (argument, expected) = match *name {
                PROGRAM => ("version", format!("nexus {}\n", offer.version)),
                _ => ("--help", format!("usage: {HOOK} ")),
            };
            let test = || {
                let path = self.path(name);
                fs::set_permissions(&path, std::os::unix::fs::PermissionsExt::from_mode(0o755))?;
                let ran = Command::new(path).arg(argument).stdin(Stdio::null()).output()?;
                let stderr = String::from_utf8_lossy(&ran.stderr);
                ensure!(ran.status.success(), "{}: {}", ran.status, stderr.trim());
                ensure!(
                    ran.stdout.starts_with(expected.as_bytes()),
                    "it did not print {expected:?}"
                );
                Ok(())
            };
            test().with_context(|| {
                format!("{name} from {} does not run here, and nothing was changed", offer.from)
            })?;
        }
        Ok(())
    }

    /// Replaces the installed binaries: both, or neither.
    pub(super) fn install(&self, binaries: &[Binary]) -> anyhow::Result<()> {
        let replace = |from: &str, to: &Path| {
            fs::rename(self.path(from), to)
                .with_context(|| format!("cannot replace {}", to.display()))
        };
        if !binaries.iter().any(|binary| binary.name == HOOK) {
            return replace(PROGRAM, &self.program);
        }
        let hook = self.program.with_file_name(HOOK);
        let previous = "previous-hook";
        let had_hook = hook.exists();
        if had_hook {
            fs::copy(&hook, self.path(previous)).context("cannot keep a copy of nexus-hook")?;
        }
        replace(HOOK, &hook)?;
        let replaced = replace(PROGRAM, &self.program);
        match replaced {
            Err(_) if had_hook => replace(previous, &hook)?,
            Err(_) => fs::remove_file(&hook)?,
            Ok(()) => {}
        }
        replaced
    }

    /// Replaces an installed `nexus-client` with a link to `nexus`, which has its commands. The
    /// archive cannot carry it, because older versions refuse a third binary. Returns whether there
    /// was one to replace.
    pub(super) fn link_client(&self) -> anyhow::Result<bool> {
        let client = self.program.with_file_name(CLIENT_BINARY);
        let link = || -> io::Result<bool> {
            if !client.is_file() || client.canonicalize()? == self.program.canonicalize()? {
                return Ok(false);
            }
            let staged = self.path(CLIENT_BINARY);
            std::os::unix::fs::symlink(self.program.file_name().unwrap_or_default(), &staged)?;
            fs::rename(staged, &client)?;
            Ok(true)
        };
        link().with_context(|| format!("cannot replace {}", client.display()))
    }
}

/// A reader that hashes the bytes that pass through it.
struct Hashed<R> {
    inner: R,
    hash: Sha256,
}

impl<R> Hashed<R> {
    fn new(inner: R) -> Self {
        Self { inner, hash: Sha256::new() }
    }

    fn finish(self) -> String {
        HEXLOWER.encode(&self.hash.finalize())
    }
}

impl<R: Read> Read for Hashed<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.inner.read(buffer)?;
        self.hash.update(buffer.get(..length).unwrap_or_default());
        Ok(length)
    }
}
