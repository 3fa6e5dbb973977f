//! The facts by which work is placed on workers.

use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

/// The power source of a machine. The variants are ordered as work is placed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum Power {
    /// The machine stays where it is.
    #[n(0)]
    #[default]
    Stationary,
    /// The machine is portable, and plugged in.
    #[n(1)]
    Mains,
    /// The machine runs on its battery.
    #[n(2)]
    Battery,
}

/// The facts that a worker finds out about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Hardware {
    /// The labels of its system and its processor.
    #[n(0)]
    pub labels: Vec<String>,
    /// Its power source.
    #[n(1)]
    pub power: Power,
}

/// The parts of a repository's `.nexus.toml` that machines without its files need to know.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ProjectFacts {
    /// The labels that its workers must have.
    #[n(0)]
    pub needs: Vec<String>,
    /// True if it has a command for previews.
    #[n(1)]
    pub has_preview: bool,
}
