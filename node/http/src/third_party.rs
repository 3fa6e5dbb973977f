//! Routes in the formats of other products: 0xAgent's registry and nanoMuse's coding agents.

pub mod bus;
pub(crate) mod coding;
