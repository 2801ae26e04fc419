//! Chooses the admin socket for a command that names no node.

use std::io::ErrorKind;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};

use common::config::project_subdirectory;

/// The socket in a default directory, unless only the project's has a node. A killed node leaves its socket behind.
pub(super) fn socket_in(directory: &Path, working_directory: &Path) -> PathBuf {
    let socket = directory.join("admin.sock");
    let is_live = socket.exists()
        && !UnixStream::connect(&socket)
            .is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused);
    project_subdirectory(working_directory)
        .map(|project| directory.join(project).join("admin.sock"))
        .filter(|of_project| !is_live && of_project.exists())
        .unwrap_or(socket)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::net::UnixListener;

    use super::*;

    #[test]
    fn a_stale_socket_does_not_hide_the_project() {
        let (root, shop) = (tempfile::tempdir().unwrap(), Path::new("/shop"));
        let project = root.path().join(project_subdirectory(shop).unwrap());
        let (common, of_shop) = (root.path().join("admin.sock"), project.join("admin.sock"));
        fs::create_dir_all(&project).unwrap();
        fs::write(&of_shop, "").unwrap();
        assert_eq!(socket_in(root.path(), shop), of_shop);
        let _server = UnixListener::bind(&common).unwrap();
        assert_eq!(socket_in(root.path(), shop), common);
        // A file refuses connections, as the socket of a killed node does.
        fs::remove_file(&common).unwrap();
        fs::write(&common, "").unwrap();
        assert_eq!(socket_in(root.path(), shop), of_shop);
    }
}
