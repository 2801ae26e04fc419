//! Shell commands of runs. `crates/commands/src/checkout/DESIGN.md` follows a command from the worker to its commit.
//!
//! * `node`: the sandbox and the checkouts; `provider`: what each run gets; `part`: its lifecycle.
//! * `live`: the commands of one execution; `process`: their streams.
//! * `protocol` and `replies`: the worker's blocking calls; `wake`: its host call; `packs`: file contents.
//! * `kept`: the sandboxes whose processes continue between the commands of a session.
//! * `journal`: recording and replay; `script` and `options`: `bash` runs; `warnings`: lost files.
//! * `access_monitor`: failures for lack of a mount or the network.

mod access_monitor;
mod journal;
mod kept;
mod live;
mod node;
mod options;
mod packs;
mod part;
mod process;
mod project_mounts;
mod project_path;
mod protected_files;
mod protocol;
mod provider;
mod replies;
pub(super) mod script;
mod wake;
mod warnings;

pub(super) use self::journal::journal_packs;
pub use self::kept::{COMMIT_FILES_CODE, KeptProcess, PortConnection, PortError};
pub use self::node::{CommandSetup, Commands};
pub use self::node::{DEPENDENCY_DIRECTORIES, ORIGINAL_LINK, VENV_MARKER};
pub use self::options::{ScriptOptions, ScriptOptionsError};
pub(super) use self::part::RunCommands;
pub use self::project_path::project_locations;
pub(super) use self::provider::CommandProvider;
pub(crate) use self::script::CommandsError;
pub use self::warnings::discarded_warning;
