//! Runs the target `NEXUS_FUZZ_TARGET` under libFuzzer. `ops/fuzz` starts it in the checkout.
//!
//! All targets share one binary, because each would link RocksDB again.

#![no_main]

use std::path::Path;
use std::sync::LazyLock;

use nexus_fuzz::{TARGETS, Target};

static TARGET: LazyLock<Target> = LazyLock::new(|| {
    let name = std::env::var_os("NEXUS_FUZZ_TARGET").unwrap_or_default();
    let target = TARGETS.into_iter().find(|target| name == target.name);
    target.expect("NEXUS_FUZZ_TARGET names a target")
});

/// Writes the seeds and the findings into the folder `NEXUS_FUZZ_CORPUS`, if that is set.
fn write_seeds() {
    let Some(corpus) = std::env::var_os("NEXUS_FUZZ_CORPUS") else { return };
    let seeds = TARGET.seeds(Path::new("."));
    let findings = TARGET.findings(Path::new("."));
    for (number, seed) in seeds.iter().chain(&findings).enumerate() {
        let path = Path::new(&corpus).join(format!("seed-{number}"));
        std::fs::write(path, seed).expect("the corpus folder is writable");
    }
}

libfuzzer_sys::fuzz_target!(init: write_seeds(), |input: &[u8]| {
    TARGET.run(input);
});
