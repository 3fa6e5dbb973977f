//! Replays the seeds and the kept findings of the fuzz targets, without libFuzzer.

use std::path::Path;

use nexus_fuzz::TARGETS;

const ROOT: &str = "../..";

/// A target whose seeds are refused would fuzz nothing but the first check.
#[test]
fn every_seed_is_accepted() {
    for target in TARGETS {
        let seeds = target.seeds(Path::new(ROOT));
        assert!(!seeds.is_empty(), "{} has no seeds", target.name);
        for seed in seeds {
            assert!(target.run(&seed), "{}: {}", target.name, seed.escape_ascii());
        }
    }
}

#[test]
fn findings_stay_fixed() {
    for target in TARGETS {
        for finding in target.findings(Path::new(ROOT)) {
            target.run(&finding);
        }
    }
}
