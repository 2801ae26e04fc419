//! Hides from a command the projects that its owner may not read, and presents the workspace as its project.

use std::io;
use std::path::{Path, PathBuf};

use base::erased::spawn_blocking;
use commands::{CommandSpec, ExtraMount};
use common::config::{CommandsConfig, ProjectAccess};

/// Without this variable, `uv run` downloads a build backend to reinstall the project. It compares the status change
/// time of `pyproject.toml`, which no copy can preserve.
const UV_NO_SYNC: &str = "UV_NO_SYNC";

const PROJECTS: &str = "/mnt/projects";

/// Covers each view of the projects directory, and mounts the readable projects again. A project that is created
/// while the command runs therefore stays hidden. Then redirects the path of the workspace's own `project`.
pub(super) async fn arrange(
    mut spec: CommandSpec,
    config: &CommandsConfig,
    access: ProjectAccess,
    project: Option<PathBuf>,
) -> io::Result<CommandSpec> {
    let is_offline = config.allow_net.is_empty() || spec.host_lists.iter().any(Vec::is_empty);
    if project.is_some() && is_offline && !config.env.contains_key(UV_NO_SYNC) {
        spec.env
            .entry(UV_NO_SYNC.to_owned())
            .or_insert_with(|| "1".to_owned());
    }
    let mut views = host_views(config);
    if !access.has_mount() {
        let is_closed = |mount: &ExtraMount| Path::new(&mount.guest).starts_with(PROJECTS);
        spec.extra_mounts.retain(|mount| !is_closed(mount));
        let closed = views.extract_if(.., |view| is_closed(view));
        spec.hidden_directories
            .extend(closed.map(|view| view.guest));
    }
    let restricted = spawn_blocking(move || -> io::Result<CommandSpec> {
        if let Some(root) = access.restricted_root() {
            spec.extra_mounts
                .retain(|mount| access.allows_path(&root, &mount.host));
            for view in &views {
                restrict_view(&mut spec, view.clone(), &root, &access)?;
            }
        }
        if let Some(project) = project {
            spec.project_name = project
                .file_name()
                .map(|name| name.to_string_lossy().into_owned());
            super::project_path::redirect(&mut spec, &project, &views)?;
        }
        Ok(spec)
    });
    restricted.await.map_err(io::Error::other)?
}

/// The host directories that every command sees.
fn host_views(config: &CommandsConfig) -> Vec<ExtraMount> {
    let paths = config.read_only_paths.iter().cloned();
    let paths = paths.chain([PathBuf::from("/usr")]).map(|host| ExtraMount {
        guest: host.to_string_lossy().into_owned(),
        host,
        is_writable: false,
    });
    let mounts = config.mounts.iter().map(|mount| ExtraMount {
        host: mount.directory.clone(),
        guest: format!("/mnt/{}", mount.name),
        is_writable: mount.is_writable,
    });
    paths.chain(mounts).collect()
}

fn restrict_view(
    spec: &mut CommandSpec,
    view: ExtraMount,
    root: &Path,
    access: &ProjectAccess,
) -> io::Result<()> {
    let host = view.host.canonicalize()?;
    if !access.allows_path(root, &host) {
        spec.hidden_directories.push(view.guest);
    } else if let Ok(relative) = root.strip_prefix(&host) {
        let mut guest = PathBuf::from(view.guest);
        guest.extend(relative);
        let guest = guest.to_string_lossy().into_owned();
        for entry in root.read_dir()? {
            let entry = entry?;
            if let Ok(name) = entry.file_name().into_string()
                && access.allows(&name)
                && entry.file_type()?.is_dir()
            {
                spec.extra_mounts.push(ExtraMount {
                    host: entry.path(),
                    guest: format!("{guest}/{name}"),
                    is_writable: view.is_writable,
                });
            }
        }
        spec.hidden_directories.push(guest);
    }
    Ok(())
}
