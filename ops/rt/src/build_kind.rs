//! The difference between the quick build and an optimised one, as users are told.

/// The notice that names the quick build, or `None` in an optimised build.
pub const QUICK_BUILD_NOTICE: Option<&str> = if cfg!(quick_build) {
    Some("quick build; for the optimised one, run `ops/up --release` in the nexus source folder")
} else {
    None
};
