//! Logins to other MCP servers. The cluster stores only their ciphertext.
//!
//! | command | state | effect |
//! |---|---|---|
//! | PutServerLogin | `if_version` differs from the stored version | VERSION_MISMATCH |
//! | | the ciphertext is empty | deletes the login, if there is one |
//! | | the login is new, and the limit is reached | FULL |
//! | | otherwise | stores the login |

use super::{Abort, Context, Outcome, Transaction, View, done, limits, refuse_as, require};
use crate::proto::{self, Reason, ServerLoginRecord};
use crate::state::table;

const LOGINS_MAX: usize = 1000;
const CIPHERTEXT_BYTES_MAX: usize = 128 << 10;

pub(super) fn put<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: proto::PutServerLogin,
) -> Result<Outcome, Abort> {
    let fits = limits::name(&command.server) && command.ciphertext.len() <= CIPHERTEXT_BYTES_MAX;
    require(fits, Reason::Invalid)?;
    let key = table::server_login(&command.server);
    let version = rows
        .record::<ServerLoginRecord>(&key)?
        .map_or(0, |record| record.version);
    if command
        .if_version
        .is_some_and(|expected| expected != version)
    {
        return refuse_as(Reason::VersionMismatch, version);
    }
    if command.ciphertext.is_empty() {
        rows.delete(&key)?;
        return Ok(done());
    }
    if version == 0 {
        let prefix = table::server_login("");
        let logins = rows.keys_before(&prefix, &table::end_of_prefix(&prefix), LOGINS_MAX)?;
        require(logins.len() < LOGINS_MAX, Reason::Full)?;
    }
    let record = ServerLoginRecord {
        ciphertext: command.ciphertext,
        version: context.index,
    };
    rows.put(key, &record)?;
    Ok(done())
}
