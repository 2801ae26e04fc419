//! Shares the data directory within a running node, and serializes changes to its membership state.

use std::sync::{Arc, Mutex, PoisonError};

use base::erased::spawn_blocking;
use tokio::sync::watch;

use super::directory::Directory;
use super::marker::{Marker, MarkerError, MembershipState};

/// A shared handle to the node's data directory. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct SharedDirectory {
    directory: Arc<Mutex<Directory>>,
    marker: watch::Receiver<Marker>,
    changed: Arc<watch::Sender<Marker>>,
}

impl SharedDirectory {
    /// Takes ownership of a locked directory.
    pub fn new(directory: Directory) -> Self {
        let (changed, marker) = watch::channel(directory.marker().clone());
        Self {
            directory: Arc::new(Mutex::new(directory)),
            marker,
            changed: Arc::new(changed),
        }
    }

    /// The current contents of `node.json`.
    pub fn marker(&self) -> Marker {
        self.marker.borrow().clone()
    }

    /// Waits until the marker satisfies `fits`.
    pub async fn wait(&self, mut fits: impl FnMut(&Marker) -> bool) -> Marker {
        let mut marker = self.marker.clone();
        let found = marker
            .wait_for(|marker| fits(marker))
            .await
            .map(|found| found.clone());
        found.expect("the sender lives in self")
    }

    /// Changes the membership state atomically and durably. `decide` returns the new state, `None` for no change, or
    /// an error that rejects the transition.
    pub async fn transition<T: Send + 'static>(
        &self,
        decide: impl FnOnce(&Marker) -> Result<Option<MembershipState>, T> + Send + 'static,
    ) -> Result<Result<(), T>, MarkerError> {
        self.change(move |directory| {
            match decide(directory.marker()) {
                Ok(Some(state)) => directory.set_membership_state(state)?,
                Ok(None) => {}
                Err(refused) => return Ok(Err(refused)),
            }
            Ok(Ok(()))
        })
        .await
    }

    /// Stores whether the node should request promotion to voter.
    pub async fn set_wants_vote(&self, wants_vote: bool) -> Result<(), MarkerError> {
        self.change(move |directory| directory.set_wants_vote(wants_vote))
            .await
    }

    /// Records that the node's removal from the cluster is committed.
    pub async fn mark_removed(&self) -> Result<(), MarkerError> {
        self.change(Directory::mark_removed).await
    }

    /// Records that this empty node has found a cluster, so that it forms none after a restart.
    pub async fn mark_cluster_found(&self) -> Result<(), MarkerError> {
        self.change(|directory| match directory.marker().standing {
            MembershipState::Empty => directory.mark_removed(),
            _ => Ok(()),
        })
        .await
    }

    async fn change<T: Send + 'static>(
        &self,
        change: impl FnOnce(&mut Directory) -> Result<T, MarkerError> + Send + 'static,
    ) -> Result<T, MarkerError> {
        let directory = Arc::clone(&self.directory);
        let changed = Arc::clone(&self.changed);
        // Syncing files would block a runtime thread.
        spawn_blocking(move || {
            let mut directory = directory.lock().unwrap_or_else(PoisonError::into_inner);
            let outcome = change(&mut directory);
            changed.send_replace(directory.marker().clone());
            outcome
        })
        .await
        .expect("writing a marker does not panic")
    }
}
