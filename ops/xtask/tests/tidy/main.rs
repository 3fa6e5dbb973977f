//! Runs tidy on this repository.

mod fixtures;

use std::path::Path;

use nexus_xtask::{Finding, Tree, tidy};

#[test]
fn repository_has_no_findings() {
    let root =
        Path::new(&std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo runs this")).join("../..");
    let tree = Tree::read(&root).expect("the checkout can be read");
    assert!(tree.get("Cargo.toml").is_some(), "{} is not the root", root.display());
    let findings = tidy::check(&tree);
    let list: Vec<String> = findings.iter().map(Finding::to_string).collect();
    assert!(list.is_empty(), "{} findings:\n{}", list.len(), list.join("\n"));
}
