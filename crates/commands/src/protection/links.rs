//! Finds the `.env` files anywhere in a mount that may be other names of a file, for the checks of single paths.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use super::tree::Tree;

/// Without inotify, a refresh checks every directory. It is then followed by a pause of this many times its duration.
const PAUSE_FACTOR: u32 = 20;

/// By the mount's root.
#[derive(Default)]
pub(super) struct LinkCache(Mutex<HashMap<PathBuf, Arc<Mutex<Search>>>>);

struct Search {
    tree: Tree,
    refresh_at: Instant,
}

impl LinkCache {
    /// The symbolic links with the name of a `.env` file. With `includes_files`, also the files of such names.
    pub fn secrets(&self, root: &Path, includes_files: bool) -> Vec<PathBuf> {
        let search = {
            let mut searches = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            Arc::clone(searches.entry(root.to_owned()).or_insert_with(|| {
                Arc::new(Mutex::new(Search {
                    tree: Tree::of_sources(root.to_owned()),
                    refresh_at: Instant::now(),
                }))
            }))
        };
        let mut search = search.lock().unwrap_or_else(PoisonError::into_inner);
        let started = Instant::now();
        if started >= search.refresh_at {
            // The tree retries the directory that has failed, and keeps what it knows.
            drop(search.tree.refresh());
            search.tree.changed_tops.clear();
            if search.tree.is_mostly_polled() {
                search.refresh_at = Instant::now() + started.elapsed() * PAUSE_FACTOR;
            }
        }
        let mut paths = Vec::new();
        for (directory, findings) in &search.tree.findings {
            let names = match includes_files {
                true => &findings.secrets,
                false => &findings.secret_links,
            };
            paths.extend(names.iter().map(|name| directory.join(name)));
        }
        paths
    }
}
