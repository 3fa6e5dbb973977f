//! The `nexus` binary: the argument parser, and the wiring of the crates in `node/`.
//!
//! `app` starts and stops a node. `cli` parses the command line and has the commands that open a
//! data folder. `reference` has the tests that generate the reference pages.
//!
//! Layers: reference → cli → app → allocator, sleep, telemetry.

mod allocator;
mod app;
mod cli;
#[cfg(test)]
mod reference;
mod sleep;
mod telemetry;

#[cfg(feature = "testing")]
pub use app::in_memory::InMemoryNode;
pub use cli::main;

/// Runs `nexus` with its test hooks: the conformance suite's fixtures at `/mcp`, a clock that tests
/// can set forward, and shorter timers.
///
/// The quick build has the feature `testing`, and users install it. So only this function may turn
/// a hook on, never a flag, a variable, a file or a request alone.
#[cfg(feature = "testing")]
#[must_use]
pub fn conformance_main() -> std::process::ExitCode {
    nexus_adapter::fixtures::turn_on();
    app::shifted_clock::turn_on();
    nexus_rt::Timings::apply_test_speed();
    main()
}
