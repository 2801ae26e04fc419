//! Predicts whether a host path leads to its file inside a command.

use std::path::{Component, Path, PathBuf};

use super::super::layout::SYSTEM_PATHS;

/// The kernel's limit on the symbolic links in one path.
const LINKS_MAX: usize = 40;

/// The host directories that commands see at their own location, in addition to the system's.
#[derive(Clone)]
pub(super) struct SandboxView {
    pub roots: Vec<PathBuf>,
}

impl SandboxView {
    /// Follows the symbolic links in `path`, and returns the first location that commands do not see.
    pub fn first_hidden(&self, path: &Path) -> Option<PathBuf> {
        let mut path = normalize(path);
        for _ in 0..LINKS_MAX {
            // A link in the path of a root does not matter, because its target is mounted there.
            let root = if SYSTEM_PATHS.iter().any(|root| path.starts_with(root)) {
                Path::new("/")
            } else if let Some(root) = self
                .roots
                .iter()
                .filter(|root| path.starts_with(root))
                .min()
            {
                root.as_path()
            } else {
                return Some(path);
            };
            let inside = path.ancestors().take_while(|ancestor| *ancestor != root);
            let link = inside.filter(|ancestor| ancestor.is_symlink()).last()?;
            let target = link.parent()?.join(link.read_link().ok()?);
            path = normalize(&target.join(path.strip_prefix(link).ok()?));
        }
        None
    }

    pub fn sees(&self, path: &Path) -> bool {
        self.first_hidden(path).is_none()
    }
}

/// Removes `.` and `..`, which `read-only-paths` does not accept.
pub(super) fn normalize(path: &Path) -> PathBuf {
    let mut normal = PathBuf::new();
    for component in path.components() {
        if component == Component::ParentDir {
            normal.pop();
        } else {
            normal.push(component);
        }
    }
    normal
}
