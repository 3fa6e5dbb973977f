//! Project files: `nexus quota`, and long uploads while nodes hang or are killed.

mod measure;
mod quota;
mod uploads;
