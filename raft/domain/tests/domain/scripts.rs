//! Golden scripts: commands in; answers, events and state out; one situation in each file.
//!
//! `UPDATE_GOLDENFILES=1 ops/test domain::scripts` writes the output; its
//! diff is reviewed like code. The scripts are in `tests/scripts/`, one folder for each family, and
//! `order` for the fixed order of checks. Their language is described at `nexus_script::Runner`.

test_each_file::test_each_path! { in "./raft/domain/tests/scripts" => run }

fn run(path: &std::path::Path) {
    goldenscript::run(&mut nexus_script::Runner::default(), path).unwrap();
}
