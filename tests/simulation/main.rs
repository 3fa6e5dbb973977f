//! A deterministic simulation of a whole cluster.
