//! Makes a project's path on the host lead to the workspace inside commands. Virtual environments and package managers
//! write that path into scripts and links.

use std::io;
use std::path::{Component, Path, PathBuf};

use commands::{CommandSpec, ExtraMount, WORKSPACE};

/// The sandbox's own directories, which get no link here. A link under the first two is one of the session's files.
const RESERVED: [&str; 11] = [
    "/tmp",
    "/home/user",
    WORKSPACE,
    "/dev",
    "/proc",
    "/etc",
    "/bin",
    "/sbin",
    "/lib",
    "/lib32",
    "/lib64",
];

/// The absolute paths of a project: with the links in `PROJECTS_PATH` resolved, and as configured. This blocks.
pub fn project_locations(project: &Path) -> Vec<String> {
    let Some((root, name)) = project.parent().zip(project.file_name()) else {
        return Vec::new();
    };
    let roots = [root.canonicalize(), std::path::absolute(root)];
    let mut locations: Vec<String> = roots
        .into_iter()
        .flatten()
        .filter(|root| root.components().all(|part| part != Component::ParentDir))
        .filter_map(|root| root.join(name).into_os_string().into_string().ok())
        .collect();
    locations.dedup();
    locations
}

/// Redirects the paths of `project`. `views` are the host directories that every command sees. This blocks.
pub(super) fn redirect(
    spec: &mut CommandSpec,
    project: &Path,
    views: &[ExtraMount],
) -> io::Result<()> {
    for location in project_locations(project) {
        let path = Path::new(&location);
        let is_reserved = RESERVED
            .iter()
            .map(Path::new)
            .any(|own| path.starts_with(own) || own.starts_with(path));
        let mut guests = spec
            .extra_mounts
            .iter()
            .map(|mount| Path::new(&mount.guest));
        // Linked dependencies must stay reachable if the projects are at /mnt/projects on the host too.
        if is_reserved || guests.any(|guest| guest != path && guest.starts_with(path)) {
            continue;
        }
        let is_directory = match views.iter().find(|view| path.starts_with(&view.guest)) {
            Some(view) if can_cover(view, path) => true,
            Some(_) => continue,
            None => views
                .iter()
                .any(|view| Path::new(&view.guest).starts_with(path)),
        };
        // A link is better than a second mount, because each file then has one real path, and renames work across both.
        if is_directory {
            let host = spec.workspace.canonicalize()?;
            spec.extra_mounts.push(ExtraMount {
                host,
                guest: location,
                is_writable: true,
            });
        } else {
            spec.workspace_links.push(location);
        }
    }
    Ok(())
}

/// Whether `path` is a directory of the view that involves no link, and that no command can replace with one.
fn can_cover(view: &ExtraMount, path: &Path) -> bool {
    let locate = || -> Option<PathBuf> {
        Some(
            view.host
                .canonicalize()
                .ok()?
                .join(path.strip_prefix(&view.guest).ok()?),
        )
    };
    !view.is_writable
        && locate()
            .is_some_and(|host| host.is_dir() && host.canonicalize().is_ok_and(|real| real == host))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_a_hidden_path_and_covers_a_visible_one() {
        let views = [ExtraMount {
            host: "/usr".into(),
            guest: "/usr".to_owned(),
            is_writable: false,
        }];
        for (project, links, mounts) in [
            ("/no-such-directory/shop", 1, 0),
            ("/usr/share", 0, 1),
            ("/usr/no-such-project", 0, 0),
            ("/workspace/shop", 0, 0),
            ("/home", 0, 0),
        ] {
            let mut spec = CommandSpec::new("true", Vec::new(), std::env::temp_dir());
            redirect(&mut spec, Path::new(project), &views).unwrap();
            assert_eq!(
                (spec.workspace_links.len(), spec.extra_mounts.len()),
                (links, mounts),
                "{project}"
            );
        }
    }
}
