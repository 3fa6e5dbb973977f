//! Runs a node under callgrind, and reads its profile.
//!
//! A profile has the number of calls of each function. That gives allocations, lookups and rows
//! without any counter in nexus, so older releases can be measured in the same way.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context as _, ensure};

use super::{Quantity, Totals};
use crate::workspace::Workspace;

/// Returns the command line that starts callgrind, which counts nothing until [`begin`].
pub(super) fn launcher(folder: &Path) -> Vec<String> {
    // valgrind 3.19 unmaps the vDSO, but lets `prctl` report its address, at which rustix crashes.
    // If that call fails, rustix reads the address from a file that valgrind corrects.
    let without_prctl = "strace -D -f --seccomp-bpf -qq -o /dev/null -e trace=prctl \
        -e inject=prctl:error=EINVAL";
    // Without `--fair-sched`, a busy thread can keep the others from running for seconds.
    let callgrind = "valgrind -q --tool=callgrind --instr-atstart=no --fair-sched=yes";

    let words = without_prctl.split(' ').chain(callgrind.split(' '));
    let mut line: Vec<String> = words.map(str::to_owned).collect();
    line.push(format!("--callgrind-out-file={}/callgrind.%p", folder.display()));
    line.push(format!("--vgdb-prefix={}/vgdb", folder.display()));
    line
}

/// Begins to count.
pub(super) async fn begin(
    workspace: &Workspace,
    folder: &Path,
    process: u32,
) -> anyhow::Result<Totals> {
    control(workspace, folder, process, "instrumentation on").await?;
    Ok(Totals::new())
}

/// Saves the profile, and returns its counts.
pub(super) async fn end(
    workspace: &Workspace,
    folder: &Path,
    process: u32,
    profile: &Path,
) -> anyhow::Result<Totals> {
    control(workspace, folder, process, "dump").await?;
    let dump = folder.join(format!("callgrind.{process}.1"));
    std::fs::copy(dump, profile).with_context(|| format!("cannot save {}", profile.display()))?;
    parse(&std::fs::read_to_string(profile)?)
}

/// Sends a command to a running callgrind, and waits until it is done.
async fn control(
    workspace: &Workspace,
    folder: &Path,
    process: u32,
    command: &str,
) -> anyhow::Result<()> {
    let output = workspace
        .command(Path::new("vgdb"))
        .arg(format!("--vgdb-prefix={}/vgdb", folder.display()))
        .arg(format!("--pid={process}"))
        // A node wakes often enough by itself, and waking it would need the right to trace it.
        .arg("--max-invoke-ms=0")
        .arg(command)
        .output()
        .await
        .context("cannot run vgdb: install valgrind")?;
    let error = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "vgdb {command}: {}", error.trim());
    Ok(())
}

/// Returns the counts of a profile. A binary without symbols has only instructions.
fn parse(profile: &str) -> anyhow::Result<Totals> {
    let mut totals = Totals::new();
    let mut names = BTreeMap::new();
    let mut called = None;
    for line in profile.lines() {
        if let Some(total) = line.strip_prefix("totals: ") {
            totals.insert(Quantity::Instructions, total.trim().parse()?);
        } else if let Some(function) = line.strip_prefix("fn=") {
            names.extend(function.split_once(' '));
        } else if let Some(function) = line.strip_prefix("cfn=") {
            // A function's name follows its number only at its first mention.
            names.extend(function.split_once(' '));
            let number = function.split(' ').next().unwrap_or_default();
            called = names.get(number).copied().and_then(quantity_of);
        } else if let Some((calls, quantity)) = line.strip_prefix("calls=").zip(called) {
            let calls: u64 = calls.split(' ').next().unwrap_or_default().parse()?;
            *totals.entry(quantity).or_default() += calls;
        }
    }
    ensure!(totals.contains_key(&Quantity::Instructions), "callgrind's profile has no total");

    // The C library has its symbols in any case, but it is not the allocator of a release build.
    if !totals.contains_key(&Quantity::Rows) {
        totals.remove(&Quantity::Allocations);
    }
    Ok(totals)
}

/// Returns the quantity that a call of a function adds one to.
fn quantity_of(function: &str) -> Option<Quantity> {
    match function {
        "malloc" | "calloc" | "realloc" | "mallocx" | "rallocx" | "aligned_alloc"
        | "posix_memalign" => Some(Quantity::Allocations),
        "rocksdb_get" | "rocksdb_get_pinned" | "rocksdb_create_iterator" => Some(Quantity::Lookups),
        "rocksdb_put" | "rocksdb_writebatch_put" | "rocksdb_writebatch_delete" => {
            Some(Quantity::Rows)
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::{Quantity, Totals, parse};

    const PROFILE: &str = "events: Ir\nfn=(1) malloc\n0 5\nfn=(2) main\ncfn=(1)\ncalls=3 0\n0 5\n\
        cfn=(3) rocksdb_put\ncalls=2 0\n0 9\ncfn=(4) other\ncalls=7 0\n0 1\nfn=(4)\ncfn=(1)\n\
        calls=4 0\n0 1\ntotals: 900\n";

    #[test]
    fn calls_from_all_callers_are_added_up() {
        let counts =
            [(Quantity::Instructions, 900), (Quantity::Allocations, 7), (Quantity::Rows, 2)];
        assert_eq!(parse(PROFILE).unwrap(), Totals::from(counts));
    }

    #[test]
    fn binary_without_symbols_has_only_instructions() {
        let stripped = parse(&PROFILE.replace("rocksdb_put", "0x0000000000001234")).unwrap();
        assert_eq!(stripped, Totals::from([(Quantity::Instructions, 900)]));
    }

    #[test]
    fn unfinished_profile_is_an_error() {
        assert!(parse(&PROFILE.replace("totals: 900\n", "")).is_err());
    }
}
