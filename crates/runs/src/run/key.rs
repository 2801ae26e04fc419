//! Idempotency keys.

use std::sync::Arc;

use common::caller::{Owner, Principal};
use common::config::PerLimit;
use sessions::Scope;
use sha2::{Digest as _, Sha256};

use super::error::Error;
use super::types::{ExecutionRequest, RunOptions};

/// Maximum length of a key.
const KEY_BYTES_MAX: usize = 255;

/// An idempotency key, scoped so that different principals, owners or sessions never share one.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Key {
    pub principal: Principal,
    /// The owner of whatever the run creates.
    pub owner: Owner,
    /// The session or heap in which the key is used.
    pub scope: Option<Scope>,
    pub key: Arc<str>,
}

impl Key {
    /// The request's key, if it has a valid one.
    pub fn of(request: &ExecutionRequest, scope: Option<Scope>) -> Option<Self> {
        let key = request.idempotency_key.as_deref()?;
        is_idempotency_key(key).then(|| Self::new(key, scope, request))
    }

    /// The scope as the replicated state stores it. It is empty for a stateless run.
    pub(crate) fn scope_bytes(&self) -> &[u8] {
        self.scope.as_ref().map_or(&[], Scope::as_bytes)
    }

    fn new(key: &str, scope: Option<Scope>, request: &ExecutionRequest) -> Self {
        Self {
            principal: request.principal.clone(),
            owner: request.owner.clone(),
            scope,
            key: key.into(),
        }
    }
}

/// The SHA-256 of a request with an idempotency key. Equal digests mean equal requests.
pub(super) type Digest = [u8; 32];

/// Whether a run accepts this key.
pub fn is_idempotency_key(key: &str) -> bool {
    (1..=KEY_BYTES_MAX).contains(&key.len()) && !key.contains(char::is_control)
}

/// Validates and scopes a key.
pub(super) fn of(
    key: &str,
    scope: Option<Scope>,
    request: &ExecutionRequest,
) -> Result<Key, Error> {
    if !is_idempotency_key(key) {
        return Err(Error::IdempotencyKeyLength {
            bytes: key.len(),
            bytes_max: KEY_BYTES_MAX,
        });
    }
    Ok(Key::new(key, scope, request))
}

/// Hashes everything that the run depends on.
pub(crate) fn request_digest(request: &ExecutionRequest) -> Digest {
    let mut hash = Sha256::new();
    // Prefix each text with its length, so that different requests never have the same encoding.
    hash.update((request.code.len() as u64).to_le_bytes());
    hash.update(&request.code);
    hash.update((request.language as i32).to_le_bytes());
    match &request.input {
        None => hash.update([0]),
        Some(input) => {
            hash.update([1]);
            hash.update((input.get().len() as u64).to_le_bytes());
            hash.update(input.get());
        }
    }
    let RunOptions {
        limits,
        allow_net,
        allow_tools,
    } = &request.options;
    for (_, limit) in PerLimit::from(*limits).each() {
        // No limit can be 0, so 0 represents an omitted limit.
        hash.update(limit.unwrap_or(0).to_le_bytes());
    }
    // Hash these fields only if present, so that the digests of requests without them stay unchanged.
    if let Some(hosts) = allow_net {
        hash.update((hosts.len() as u64).to_le_bytes());
        for host in hosts {
            hash.update((host.len() as u64).to_le_bytes());
            hash.update(host);
        }
    }
    if let Some(tools) = allow_tools {
        hash.update(b"allow_tools");
        hash.update(serde_json::to_vec(tools).expect("plain data serializes to JSON"));
    }
    if let Some(template) = &request.template {
        hash.update(b"template");
        hash.update((template.len() as u64).to_le_bytes());
        hash.update(template);
    }
    if let Some(files) = &request.files {
        // This is a property of the front end, and stored digests lack it.
        let mut files = Arc::clone(files);
        if files.accepts_links {
            Arc::make_mut(&mut files).accepts_links = false;
        }
        serde_json::to_writer(&mut hash, &files).expect("plain data serializes to JSON");
    }
    if let Some(tools) = &request.client_tools {
        hash.update(b"client_tools");
        hash.update(serde_json::to_vec(tools).expect("plain data serializes to JSON"));
    }
    if let Some(script) = &request.script {
        hash.update(b"script");
        hash.update(serde_json::to_vec(script).expect("plain data serializes to JSON"));
    }
    if let Some(journal) = &request.replay_journal {
        hash.update(b"replay_journal");
        hash.update(journal.as_bytes());
    }
    if let Some(access) = &request.access {
        hash.update(access.idempotency_part());
    }
    hash.finalize().into()
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use common::caller::Caller;
    use common::util::hex;
    use serde_json::value::RawValue;

    use super::*;
    use crate::run::golden_requests;
    use crate::run::types::Language;

    #[test]
    fn digests_are_stable() {
        let digests = golden_requests::all::<ExecutionRequest>()
            .map(|request| hex::encode(&request_digest(&request)));
        assert_eq!(
            digests,
            [
                "4872077e3fc8a6befd08389a9d26a0f84602512517543897359c71341fa7d655",
                "7d9970d6368590fb20d7ebdad0cdfe36e256f982b8aeb9f2f8db84957ec5481e"
            ]
        );
    }

    #[test]
    fn requests_that_differ_have_digests_that_differ() {
        let plain = ExecutionRequest {
            code: "1".into(),
            ..ExecutionRequest::new(&Caller::anonymous_admin())
        };
        let input = |json: &str| {
            let json = RawValue::from_string(json.to_owned()).expect("valid JSON");
            Some(Arc::from(json))
        };
        let mut heap = plain.clone();
        heap.options.limits.heap_mb = Some(1);
        let mut memory = plain.clone();
        memory.options.limits.memory_mb = Some(1);
        let requests = [
            plain.clone(),
            ExecutionRequest {
                code: "2".into(),
                ..plain.clone()
            },
            ExecutionRequest {
                language: Language::TypeScript,
                ..plain.clone()
            },
            ExecutionRequest {
                input: input("null"),
                ..plain.clone()
            },
            ExecutionRequest {
                input: input("1"),
                ..plain.clone()
            },
            heap,
            memory,
            ExecutionRequest {
                options: RunOptions {
                    allow_net: Some(Vec::new()),
                    ..RunOptions::default()
                },
                ..plain.clone()
            },
            ExecutionRequest {
                options: RunOptions {
                    allow_net: Some(vec!["a.example".to_owned()]),
                    ..RunOptions::default()
                },
                ..plain.clone()
            },
        ];
        let digests: HashSet<_> = requests.iter().map(request_digest).collect();
        assert_eq!(digests.len(), requests.len());
        assert_eq!(request_digest(&plain), request_digest(&plain.clone()));
    }

    #[test]
    fn rejects_invalid_keys() {
        let request = ExecutionRequest::new(&Caller::anonymous_admin());
        assert!(of("", None, &request).is_err());
        assert!(of(&"k".repeat(KEY_BYTES_MAX), None, &request).is_ok());
        assert!(of(&"k".repeat(KEY_BYTES_MAX + 1), None, &request).is_err());
        assert!(of("a\tb", None, &request).is_err());
    }
}
