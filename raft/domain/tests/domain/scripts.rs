//! Golden scripts: commands in; answers, events and state out; one situation in each file.
//!
//! `UPDATE_GOLDENFILES=1 ops/test domain::scripts` writes the output; its diff is reviewed like
//! code. The scripts are in `tests/scripts/`, one folder for each family, and `order` for the fixed
//! order of checks. The language is described at `nexus_script::Runner`.

test_each_file::test_each_path! { in "./raft/domain/tests/scripts" => run }

fn run(path: &std::path::Path) {
    // The macro's path is in the checkout that built this binary, which may be another one.
    let package = std::env::var_os("CARGO_MANIFEST_DIR").unwrap();
    let (_, script) = path.to_str().unwrap().rsplit_once("/raft/domain/tests/scripts/").unwrap();
    let path = std::path::Path::new(&package).join("tests/scripts").join(script);
    goldenscript::run(&mut nexus_script::Runner::default(), path).unwrap();
}
