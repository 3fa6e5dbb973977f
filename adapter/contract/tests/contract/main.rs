//! The tool contract: schemas, validation and results.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod errors;
mod families;
mod golden;
mod lenient;
mod limits;
mod placeholders;
mod validation;
