//! Tells the crate whether it is part of the quick build.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-check-cfg=cfg(quick_build)");
    // Every optimised profile inherits from `release`, and is reported under that name.
    if std::env::var_os("PROFILE").is_some_and(|profile| profile == "debug") {
        println!("cargo::rustc-cfg=quick_build");
    }
}
