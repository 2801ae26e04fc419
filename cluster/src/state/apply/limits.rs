//! Size limits and validation for the fields of rows.
//!
//! With every field at its limit, a row takes at most 64 KiB plus a few hundred bytes; larger data goes into blobs.
//! This keeps a leaf of sled's tree (16 rows) below the size at which sled moves it to a separate file, which sled
//! does not sync.

pub use base::names::is_name as name;

/// Maximum length of a task, engine, heap or session id, in bytes.
pub const ID_BYTES_MAX: usize = 64;
/// Maximum length of a tag's value, in bytes of JSON text.
pub const TAG_VALUE_BYTES_MAX: usize = 64 * 1024;
/// Maximum length of a setting's value, in bytes.
pub const SETTING_VALUE_BYTES_MAX: usize = 4 * 1024;
/// Maximum size of a delta stored inline in a commit, in bytes.
pub const DELTA_BYTES_MAX: usize = 32 * 1024;
/// Maximum size of a run's inline reply, in bytes.
pub const REPLY_BYTES_MAX: usize = 16 * 1024;
/// Maximum size of the inline code of a run or task, in bytes.
pub const CODE_BYTES_MAX: usize = 16 * 1024;
/// Maximum size of a task's inline input, in bytes.
pub const TASK_INPUT_BYTES_MAX: usize = 16 * 1024;
/// Maximum combined size of a task's inline code, input, options and labels, in bytes.
pub const TASK_REQUEST_BYTES_MAX: usize = 32 * 1024;
/// Maximum size of a task's options, in bytes.
pub const TASK_OPTIONS_BYTES_MAX: usize = 2 * 1024;
/// Maximum number of labels on a task.
pub const LABELS_MAX: usize = 16;
/// Maximum number of capabilities that a task requires, and of those that it prefers.
pub const CAPABILITIES_MAX: usize = 64;
/// Maximum size of a task's inline report, in bytes.
pub const REPORT_BYTES_MAX: usize = 32 * 1024;
/// Maximum number of packs that one commit references. Keeps its row below the snapshot format's row limit.
pub const PACKS_MAX: usize = 16_384;

/// Maximum length of a principal, address, version or idempotency key, in bytes.
pub const TEXT_BYTES_MAX: usize = 256;
/// Maximum length of a label's name or value, in bytes.
const LABEL_BYTES_MAX: usize = 64;
/// Maximum length of an engine's V8 flags, in bytes.
const FLAGS_BYTES_MAX: usize = 4096;
/// Maximum number of huge pages of constants that an engine uses.
pub(super) const CONSTANTS_MAX: usize = 1024;
/// Maximum length of a request digest, in bytes.
const DIGEST_BYTES_MAX: usize = 64;
/// Size of a blob's hash, in bytes.
const BLOB_HASH_BYTES: usize = 32;
/// Size of the random id of a data directory or session, in bytes.
const RANDOM_ID_BYTES: usize = 16;
/// Maximum number of attempts of a task.
const ATTEMPTS_MAX: u32 = 1000;

/// Maximum total size of a session's host allowlists, in bytes, counting 8 bytes of overhead per host and per list.
const HOST_LISTS_BYTES_MAX: usize = 4 * 1024;

/// Validates a session's host allowlists, including any inherited from the session it was forked from.
pub fn host_lists(lists: &[crate::proto::HostList]) -> bool {
    let hosts = lists.iter().flat_map(|list| &list.hosts);
    let fit = hosts.clone().all(|host| text(host));
    fit && hosts.map(|host| host.len() + 8).sum::<usize>() + 8 * lists.len() <= HOST_LISTS_BYTES_MAX
}

/// Validates the capabilities that a task requires or prefers.
pub(super) fn capabilities(names: &[String]) -> bool {
    names.len() <= CAPABILITIES_MAX && names.iter().all(|it| name(it))
}

/// Validates the number of labels and their names and values.
pub fn labels(labels: &std::collections::BTreeMap<String, String>) -> bool {
    let fits = |part: &str| part.len() <= LABEL_BYTES_MAX && !part.chars().any(char::is_control);
    labels.len() <= LABELS_MAX
        && labels
            .iter()
            .all(|(name, value)| !name.is_empty() && fits(name) && fits(value))
}

/// Validates an owner name. The empty string means `admin`.
pub(super) fn owner(text: &str) -> bool {
    text.is_empty() || base::names::is_owner(text)
}

/// Checks that a stored (owner-qualified) name is valid and belongs to the command's owner.
pub(super) fn name_of(context: &super::Context<'_>, text: &str) -> bool {
    base::names::Name::from_stored(text).is_valid_for(context.owner)
}

/// Validates a task's session name. `admin` keeps the looser check that predates owners.
pub(super) fn session(context: &super::Context<'_>, name: &str) -> bool {
    match context.owner {
        "" => text(name),
        _ => name_of(context, name),
    }
}

/// Validates an engine's V8 flags.
pub(super) fn flags(flags: &str) -> bool {
    flags.len() <= FLAGS_BYTES_MAX && !flags.chars().any(char::is_control)
}

/// Validates a short text, which may be empty.
pub(super) fn text(text: &str) -> bool {
    text.len() <= TEXT_BYTES_MAX && !text.chars().any(char::is_control)
}

/// Validates the name of a principal.
pub(super) fn principal(principal: &str) -> bool {
    text(principal)
}

/// Validates a binary id.
pub(super) fn id(bytes: &[u8]) -> bool {
    (1..=ID_BYTES_MAX).contains(&bytes.len())
}

/// Validates a textual id.
pub(super) fn text_id(text: &str) -> bool {
    id(text.as_bytes()) && !text.chars().any(char::is_control)
}

/// Validates a blob hash.
pub(super) fn blob_hash(hash: &[u8]) -> bool {
    hash.len() == BLOB_HASH_BYTES
}

/// Validates a blob hash that may be empty.
pub(super) fn optional_blob_hash(hash: &[u8]) -> bool {
    hash.is_empty() || blob_hash(hash)
}

/// Validates the random id of a data directory or session.
pub(super) fn random_id(bytes: &[u8]) -> bool {
    bytes.len() == RANDOM_ID_BYTES
}

/// Validates a request digest, which may be empty.
pub(super) fn digest(bytes: &[u8]) -> bool {
    bytes.len() <= DIGEST_BYTES_MAX
}

/// Validates a task's attempt limit.
pub(super) fn attempts(attempts: u32) -> bool {
    (1..=ATTEMPTS_MAX).contains(&attempts)
}
