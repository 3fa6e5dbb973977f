//! Projects and their files on running nodes.

mod concurrent_uploads;
mod files;
mod measure;
mod names;
mod quota;
mod ranges;
mod tools;
mod topology;
mod uploads;
