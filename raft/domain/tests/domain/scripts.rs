//! Golden scripts: commands in; answers, events and state out; one situation in each file.
//!
//! `UPDATE_GOLDENFILES=1 ops/test domain::scripts` writes the output; its diff is reviewed like
//! code. The scripts are in `tests/scripts/`, one folder for each family, and `order` for the fixed
//! order of checks. They run at the current state version. Those in `compat/` are pinned to an
//! older one, because they are about a version gate or a retired behaviour. The language is
//! described at `nexus_script::Runner`.

test_each_file::test_each_path! { in "./raft/domain/tests/scripts" => run }

fn run(path: &std::path::Path) {
    // The macro's path is in the checkout that built this binary, which may be another one.
    let package = std::env::var_os("CARGO_MANIFEST_DIR").unwrap();
    let (_, script) = path.to_str().unwrap().rsplit_once("/raft/domain/tests/scripts/").unwrap();
    let path = std::path::Path::new(&package).join("tests/scripts").join(script);
    goldenscript::run(&mut nexus_script::Runner::for_script(script), path).unwrap();
}

fn output(name: &str, lines: &str) -> std::io::Result<String> {
    goldenscript::generate(&mut nexus_script::Runner::for_script(name), &format!("{lines}\n---\n"))
}

#[test]
fn only_a_script_in_compat_may_pin_a_version() {
    for word in ["no-cluster", "cluster", "team", "two-workers", "one-worker"] {
        let first_line = format!("{word} version=15");
        let error = output("board/example", &first_line).unwrap_err();
        assert!(error.to_string().contains("only a script in compat/"), "{word}: {error}");
        output("compat/board/example", &first_line).unwrap();
    }
}

#[test]
fn every_other_cluster_has_the_current_version() {
    for first_line in ["cluster", "team replay=5", "found"] {
        let shown = output("board/example", &format!("{first_line}\ninfo")).unwrap();
        assert!(shown.contains("Wired, current"), "{shown}");
    }
}
