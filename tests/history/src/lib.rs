//! Client histories, and their linearizability check.
