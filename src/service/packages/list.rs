//! What a session has installed. Its lock is memory of its process, so that is asked.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Deserialize;

use crate::caller::Caller;
use crate::service::Services;
use crate::service::sessions::{Error, Look};
use crate::workers::RunLimits;

/// An engine that lacks the module or the function has no packages.
const LIST: &str =
    "await import('node:module').then(it => it.default._installedPackages?.() ?? [], () => [])";

/// An entry of a session's lock.
#[derive(Debug, Deserialize)]
pub struct Locked {
    /// Its name in the registry.
    pub name: String,
    /// Its version.
    pub version: String,
    /// The hash of its archive.
    pub integrity: String,
    /// Its size, unpacked.
    pub bytes: u64,
    /// What code has asked for and got it by.
    pub imported_as: Vec<String>,
    /// `name@version` by the names that it imports.
    pub dependencies: BTreeMap<String, String>,
}

/// The packages of a session where it stands; no run is waited for.
///
/// # Errors
/// As [`Error`] tells.
pub async fn list(
    services: &Services,
    caller: &Caller,
    session: &str,
) -> Result<Vec<Locked>, Error> {
    let look = Look {
        code: LIST,
        input_json: "null".to_owned(),
        limits: RunLimits {
            timeout: Duration::from_secs(10),
            result_bytes_max: 16 << 20,
            ..services.executions.runs().largest_limits()
        },
    };
    let sessions = services.sessions.as_ref().ok_or(Error::Off)?;
    let seen = sessions.look(caller, session, look).await?;
    seen.and_then(|json| serde_json::from_str(&json).ok())
        .ok_or_else(|| Error::Unavailable {
            reason: "its packages can't be listed: its code has changed what `node:module` needs"
                .to_owned()
                .into(),
        })
}
