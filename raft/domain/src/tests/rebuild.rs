//! Rebuilds of a state as a new cluster.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::NodeId;

use crate::apply::membership::{NewCluster, rebuild};
use crate::cluster::{members, voters};
use crate::content::documents::tables::DOCUMENTS;
use crate::conversation::chat::tables::MESSAGES;
use crate::conversation::mail::tables::TEXTS;
use crate::invariants;
use crate::kernel::digest;
use crate::kernel::store::{MemoryStore, Overlay};
use crate::testing::{apply_batch, batches, entries};

const NEW: NewCluster<'_> = NewCluster {
    cluster: "new",
    authority: b"authority",
    public_key: b"key",
    name: "desk",
    host: "desk",
    at: 0,
    action: "cluster.restore",
};

/// Rebuilding any reachable state preserves the invariants and all user content.
#[test]
fn any_state_can_be_rebuilt_as_a_new_cluster() {
    for seed in 0..12 {
        let log = entries(seed, 600);
        let mut store = MemoryStore::default();
        for batch in batches(&log, seed) {
            drop(apply_batch(&mut store, batch).unwrap());
        }
        let node = log.last().unwrap().index + 1;
        let mut overlay = Overlay::new(&store);
        rebuild(&mut overlay, NodeId(node), &NEW).unwrap().unwrap();
        digest::seal(&mut overlay, node).unwrap();
        let changes = overlay.into_changes();
        for key in [MESSAGES.all(), DOCUMENTS.all(), TEXTS.all()] {
            let touched = changes.range(key.start..key.end.unwrap()).count();
            assert_eq!(touched, 0, "seed {seed}: what people wrote was changed");
        }
        store.absorb(changes);
        assert_eq!(invariants::check(&store).unwrap(), Vec::<String>::new(), "seed {seed}");
        let ids: Vec<_> = members(&store).unwrap().iter().map(|member| member.id).collect();
        assert_eq!(ids, [NodeId(node)], "seed {seed}");
        assert_eq!(voters(&store).unwrap(), [NodeId(node)]);
    }
}

#[test]
fn state_without_a_cluster_cannot_be_rebuilt() {
    let refused = rebuild(&mut MemoryStore::default(), NodeId(2), &NEW).unwrap().unwrap_err();
    assert!(format!("{refused}").contains("does not belong to a cluster"), "{refused}");
}
