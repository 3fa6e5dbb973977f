//! A vendor that is one folder and one registry line works in code that does not know it.
//!
//! The feature `example-vendor` registers `adapter/vendors/src/example`. `ops/test` runs these
//! tests in a build of their own, so that no binary and no golden has that agent:
//!
//! ```text
//! cargo test --features nexus-node-core/example-vendor --test example_vendor
//! ```
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod api;
mod engines;
