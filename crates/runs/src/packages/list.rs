//! Lists a session's installed packages by querying its process, which holds the session's package lock in memory.

use std::collections::BTreeMap;
use std::time::Duration;

use base::erased::boxed;
use common::caller::Caller;
use serde::Deserialize;
use sessions::{Error, HeapInspection, Sessions};
use supervisor::RunLimits;

/// The script that lists packages. An engine that lacks the module or the function has no packages.
const LIST: &str =
    "await import('node:module').then(it => it.default._installedPackages?.() ?? [], () => [])";

/// An entry in a session's package lock.
#[derive(Debug, Deserialize)]
pub struct LockedPackage {
    /// The package's name in the registry.
    pub name: String,
    /// The installed version.
    pub version: String,
    /// The hash of the package's archive.
    pub integrity: String,
    /// The unpacked size in bytes.
    pub bytes: u64,
    /// The import specifiers that resolved to this package.
    pub imported_as: Vec<String>,
    /// The package's dependencies, as `name@version` for each imported name.
    pub dependencies: BTreeMap<String, String>,
}

/// Lists the packages installed at a session's head, without waiting for runs in progress.
///
/// # Errors
/// Fails if the session does not exist or cannot be inspected, or if its code has broken `node:module`.
#[boxed]
pub async fn list(
    sessions: &Sessions,
    largest_limits: RunLimits,
    caller: &Caller,
    session: &str,
) -> Result<Vec<LockedPackage>, Error> {
    let look = HeapInspection {
        code: LIST,
        input_json: "null".to_owned(),
        limits: RunLimits {
            timeout: Duration::from_secs(10),
            result_bytes_max: 16 << 20,
            ..largest_limits
        },
    };
    let seen = sessions.inspect(caller, session, look).await?;
    seen.and_then(|json| serde_json::from_str(&json).ok())
        .ok_or_else(|| Error::Unavailable {
            reason: "cannot list packages because the session's code has modified something that `node:module` needs"
                .to_owned()
                .into(),
        })
}
