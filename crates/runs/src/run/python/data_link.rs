//! `/mnt/data`, where other code interpreters keep the user's files. In Python it leads to the workspace, unless it is
//! a mount. Commands and the paths in a request must agree with that.

use std::path::Path;

use commands::CommandSpec;
use common::config::{CommandsConfig, Mount};

use crate::run::error::Error;
use crate::run::runs::Runs;
use crate::run::types::{ExecutionRequest, Language};
use crate::workspace::{DATA_DIRECTORY, RunFileRequest};

/// Whether `/mnt/data` is free to lead to the workspace.
pub(in crate::run) fn is_free(mounts: &[Mount]) -> bool {
    let data = Path::new(DATA_DIRECTORY);
    mounts.iter().all(|mount| !data.ends_with(&mount.name))
}

/// Refuses a path in `/mnt/data` if the code would find another file there.
pub(in crate::run) fn check_request(runs: &Runs, request: &ExecutionRequest) -> Result<(), Error> {
    let files = request.files.as_deref();
    let Some(field) = files.and_then(RunFileRequest::field_with_data_directory) else {
        return Ok(());
    };
    let grant = runs.grant(request.access.as_ref())?;
    let config = grant
        .as_ref()
        .map_or(runs.config(), |grant| &grant.config.run);
    if request.language == Language::Python && is_free(&config.workspace.mounts) {
        Ok(())
    } else {
        Err(Error::DataDirectory { field })
    }
}

/// Adds the link to a command's sandbox, unless something else is at, above or below that path.
pub(in crate::run) fn add_to_command(spec: &mut CommandSpec, config: &CommandsConfig) {
    let data = Path::new(DATA_DIRECTORY);
    let guests = spec.extra_mounts.iter().map(|mount| &mount.guest);
    let is_taken = guests
        .chain(&spec.workspace_links)
        .chain(&spec.hidden_directories)
        .map(Path::new)
        .chain(config.read_only_paths.iter().map(AsRef::as_ref))
        .any(|path| path.starts_with(data) || data.starts_with(path));
    if !is_taken && is_free(&config.mounts) {
        spec.workspace_links.push(DATA_DIRECTORY.to_owned());
    }
}
