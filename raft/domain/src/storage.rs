//! The rules that concern all stores: deletion by age, and warnings before a store is full.

pub(crate) mod capacity;
pub mod retention;
