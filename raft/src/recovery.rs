//! Disaster recovery: a snapshot as one file (`backup` and `unpack`), and a new cluster built from
//! a backup or from a surviving machine's folder (`rebuild`).

pub(crate) mod backup;
pub(crate) mod rebuild;
pub(crate) mod unpack;
