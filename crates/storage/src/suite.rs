//! The conformance tests that every blob store must pass.

use std::time::Duration;

use bytes::Bytes;

use super::{BlobId, BlobStore};

const CONTENTS: &[u8] = b"bytes";

/// Exercises an empty store, leaving one blob in it.
pub async fn blob_store(store: &impl BlobStore) {
    let id = BlobId::of(CONTENTS);
    let large = Bytes::from(vec![7; 3 << 20]);
    let large_id = BlobId::of(&large);
    assert_eq!(store.get(id).await.expect("read"), None);
    assert_eq!(store.list().await.expect("listed"), []);
    store.remove(id).await.expect("removed already");

    store.put(id, CONTENTS.into()).await.expect("stored");
    store.put(id, CONTENTS.into()).await.expect("stored again");
    store.put(large_id, large.clone()).await.expect("stored");
    let empty = BlobId::of(b"");
    store.put(empty, Bytes::new()).await.expect("stored");
    assert_eq!(
        store.get(id).await.expect("read").as_deref(),
        Some(CONTENTS)
    );
    assert_eq!(store.get(large_id).await.expect("read"), Some(large));
    let got = store.get(empty).await.expect("read");
    assert_eq!(got, Some(Bytes::new()), "an empty blob is a valid blob");

    let mut listed = store.list().await.expect("listed");
    for shard in listed.iter().flat_map(|blob| [blob.id.0[0], !blob.id.0[0]]) {
        let found = store.list_shard(shard).await.expect("list a shard");
        assert!(found.iter().all(|blob| blob.id.0[0] == shard));
        assert_eq!(
            found.len(),
            listed.iter().filter(|blob| blob.id.0[0] == shard).count()
        );
    }
    assert!(listed.iter().all(|one| one.age < Duration::from_secs(60)));
    listed.sort_by_key(|one| one.bytes);
    let found: Vec<_> = listed.iter().map(|one| (one.id, one.bytes)).collect();
    assert_eq!(found, [(empty, 0), (id, 5), (large_id, 3 << 20)]);

    let others = (0..20_u8).map(|n| Bytes::from(vec![n; 1 << 10]));
    let puts = others.map(async |bytes| store.put(BlobId::of(&bytes), bytes).await);
    for put in futures::future::join_all(puts).await {
        put.expect("concurrent puts succeed");
    }
    let hour = Duration::from_secs(3600);
    for one in store.list().await.expect("listed") {
        let removed = store.remove_aged(one.id, hour).await.expect("checked");
        assert!(!removed, "the blob was only just stored");
        if one.id == large_id {
            let removed = store.remove_aged(one.id, Duration::ZERO).await;
            assert!(removed.expect("removed"));
        } else if one.id != id {
            store.remove(one.id).await.expect("removed");
        }
    }
    assert_eq!(store.get(large_id).await.expect("read"), None);
}

/// Checks that the blob left by [`blob_store`] is still there after the store is reopened.
pub async fn after_a_restart(store: &impl BlobStore) {
    let got = store.get(BlobId::of(CONTENTS)).await.expect("read");
    assert_eq!(got.as_deref(), Some(CONTENTS));
    assert_eq!(store.list().await.expect("listed").len(), 1);
}
