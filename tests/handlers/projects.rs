//! Projects and their files.

mod concurrent_uploads;
mod files;
mod names;
mod ranges;
mod tools;
mod topology;
