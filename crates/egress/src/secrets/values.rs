//! Loads the values of secrets and reloads them when they change.

use std::env;
use std::fs::File;
use std::io::{self, Read as _};
use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::time::{Duration, Instant};

use common::config::{SecretConfig, SecretSource, SecretText};

use super::{DatabaseUrl, DatabaseUrlError};

/// Minimum interval between the rereads of secret files that happen before a value is used.
const RELOAD_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum size of a value. A larger one is probably the wrong file.
const VALUE_BYTES_MAX: usize = 8 << 10;
/// Minimum length of a value that is redacted from responses. A shorter one could match ordinary text.
pub const SEARCHED_BYTES_MIN: usize = 8;
/// Maximum number of previous values that are still redacted, because a response may arrive after a rotation.
const PREVIOUS_VALUES_MAX: usize = 2;

/// Why a secret could not be loaded. The message never includes the value.
#[derive(Debug, thiserror::Error)]
#[error("cannot load the secret {name}: {reason}")]
pub struct SecretError {
    /// The name of the secret.
    pub name: String,
    /// The cause.
    pub reason: Reason,
}

/// What is wrong with a secret's source or value.
#[derive(Debug, thiserror::Error)]
pub enum Reason {
    /// The environment variable is missing or invalid.
    #[error("the environment variable {0} is not set, or is not valid UTF-8")]
    NoVariable(String),
    /// The file cannot be read.
    #[error("cannot read {path}: {source}")]
    File {
        /// The path of the file.
        path: String,
        /// The I/O error.
        source: io::Error,
    },
    /// The value is empty.
    #[error("the value is empty")]
    Empty,
    /// The value exceeds the size limit.
    #[error("the value is longer than {VALUE_BYTES_MAX} bytes")]
    TooLong,
    /// The value is too short to be redacted from responses.
    #[error(
        "the value is shorter than {SEARCHED_BYTES_MIN} bytes and could not be redacted from responses; use a longer \
         value, or pass one that is not secret to the code as `input`"
    )]
    TooShort,
    /// The value of a login has more than a URL.
    #[error("the value {0}; write only the URL")]
    Wrapped(&'static str),
    /// The value of a login is not a database's URL.
    #[error(transparent)]
    Login(#[from] DatabaseUrlError),
}

/// A secret's current and previous values.
#[derive(Clone, Debug)]
pub struct Value {
    pub now: SecretText,
    pub old: Vec<SecretText>,
    /// The source has become unreadable. Tracked so that the warning is logged only once.
    is_lost: bool,
}

/// The values of all secrets, each with its configuration.
#[derive(Debug)]
pub struct Values {
    secrets: Vec<SecretConfig>,
    now: RwLock<Arc<Vec<Value>>>,
    looked: Mutex<Instant>,
}

impl Values {
    /// Loads the initial values.
    ///
    /// # Errors
    /// A value cannot be read, is empty or has an invalid length.
    pub fn new(secrets: &[SecretConfig]) -> Result<Self, SecretError> {
        let read = |secret| {
            let now = read(secret)?;
            warn_if_wrapped(secret, &now);
            Ok(Value {
                now,
                old: Vec::new(),
                is_lost: false,
            })
        };
        let now = secrets.iter().map(read).collect::<Result<Vec<_>, _>>()?;
        Ok(Self {
            secrets: secrets.to_vec(),
            now: RwLock::new(Arc::new(now)),
            looked: Mutex::new(Instant::now()),
        })
    }

    /// The configuration of each secret, in the same order as the values.
    pub fn secrets(&self) -> &[SecretConfig] {
        &self.secrets
    }

    /// Returns the most recently loaded values.
    pub fn known(&self) -> Arc<Vec<Value>> {
        Arc::clone(&self.now.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Returns the values, after rereading secret files if the last read is at least a second old.
    pub fn current(&self) -> Arc<Vec<Value>> {
        let has_file = |secret: &SecretConfig| matches!(secret.source, SecretSource::File(_));
        // If another thread is already reloading, do not wait for its disk reads.
        if let Ok(mut looked) = self.looked.try_lock()
            && looked.elapsed() >= RELOAD_INTERVAL
            && self.secrets.iter().any(has_file)
        {
            self.read_again(&mut looked);
        }
        self.known()
    }

    /// Reloads the values now. A secret that cannot be read keeps its value.
    pub fn reload(&self) {
        let mut looked = self.looked.lock().unwrap_or_else(PoisonError::into_inner);
        self.read_again(&mut looked);
    }

    /// Rereads all sources. The lock on `looked` serializes reloads, so that no update is lost.
    fn read_again(&self, looked: &mut Instant) {
        let mut values = self.known().to_vec();
        let mut is_other = false;
        for (secret, value) in self.secrets.iter().zip(&mut values) {
            let read = read(secret);
            let is_lost = read.is_err();
            match read {
                Ok(now) if now == value.now => {}
                Ok(now) => {
                    tracing::info!(secret = secret.name, "the value of a secret changed");
                    warn_if_wrapped(secret, &now);
                    let old = std::mem::replace(&mut value.now, now);
                    value.old.insert(0, old);
                    value.old.truncate(PREVIOUS_VALUES_MAX);
                    is_other = true;
                }
                Err(_) if value.is_lost => {}
                Err(error) => {
                    tracing::warn!(%error, "failed to reload a secret; keeping its previous value")
                }
            }
            is_other |= value.is_lost != is_lost;
            value.is_lost = is_lost;
        }
        if is_other {
            *self.now.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(values);
        }
        *looked = Instant::now();
    }
}

/// Describes what seems to surround a value, as in a line of an environment file.
fn wrapping(value: &str) -> Option<&'static str> {
    let is_variable = |name: &str| {
        name.starts_with(|letter: char| letter.is_ascii_uppercase())
            && name
                .bytes()
                .all(|byte| byte.is_ascii_uppercase() || byte.is_ascii_digit() || byte == b'_')
    };
    let line = value.strip_prefix("export ").unwrap_or(value);
    // Base64 and base32 end with `=`.
    let assignment = line
        .split_once('=')
        .or(line.split_once(": "))
        .filter(|(_, rest)| !rest.trim_matches('=').is_empty());
    if assignment.is_some_and(|(name, _)| is_variable(name.trim_end())) {
        Some("begins with a variable's name, as in NAME=VALUE")
    } else if value.starts_with(['"', '\'', '“', '‘']) && value.ends_with(['"', '\'', '”', '’'])
    {
        Some("is in quotes")
    } else if value.trim() != value {
        Some("begins or ends with white space")
    } else if value.contains('\n') && !value.starts_with(['-', '{']) {
        // PEM and JSON have lines of their own.
        Some("has several lines")
    } else {
        None
    }
}

/// Nobody can print a value to find out why a host rejects it.
fn warn_if_wrapped(secret: &SecretConfig, value: &SecretText) {
    if let Some(wrapping) = wrapping(value.reveal()) {
        tracing::warn!(
            secret = secret.name,
            "the value of a secret {wrapping}, and is used as it is written; remove all but the value itself"
        );
    }
}

/// Reads and checks a value.
pub(super) fn read(secret: &SecretConfig) -> Result<SecretText, SecretError> {
    let error = |reason| SecretError {
        name: secret.name.clone(),
        reason,
    };
    let text = match &secret.source {
        SecretSource::Value(value) => value.clone(),
        SecretSource::Env(name) => match env::var(name) {
            Ok(text) => text.into(),
            Err(_) => return Err(error(Reason::NoVariable(name.clone()))),
        },
        SecretSource::File(path) => {
            // UTF-16 doubles the size of the value, its byte order mark and its line ending.
            let file = File::open(path).map(|file| file.take(2 * (VALUE_BYTES_MAX as u64 + 4)));
            let read = file.and_then(common::util::text::read);
            let text = read.map(SecretText::from).map_err(|source| {
                let path = path.display().to_string();
                error(Reason::File { path, source })
            })?;
            // Editors and `echo` add a trailing newline, which is not part of the value.
            text.trimmed()
        }
    };
    let bytes = text.reveal().len();
    if bytes == 0 {
        return Err(error(Reason::Empty));
    }
    if bytes > VALUE_BYTES_MAX {
        return Err(error(Reason::TooLong));
    }
    if secret.is_login {
        DatabaseUrl::parse(text.reveal()).map_err(|cause| {
            error(wrapping(text.reveal()).map_or(cause.into(), Reason::Wrapped))
        })?;
    } else if bytes < SEARCHED_BYTES_MIN {
        return Err(error(Reason::TooShort));
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::secrets::tests::secret;

    #[test]
    fn loads_value_from_each_source() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("token");
        std::fs::write(&path, "from a file\r\n").expect("written");
        let missing = directory.path().join("missing");
        let table = [
            (
                SecretSource::Value("the value itself".to_owned().into()),
                Ok("the value itself"),
            ),
            (SecretSource::File(path), Ok("from a file")),
            (
                SecretSource::Value(String::new().into()),
                Err("the value is empty"),
            ),
            (
                SecretSource::Env("NO_SUCH_VARIABLE".to_owned()),
                Err("NO_SUCH_VARIABLE is not set"),
            ),
            (SecretSource::File(missing), Err("/missing: No such file")),
        ];
        for (source, expected) in table {
            let secret = SecretConfig {
                source,
                ..secret("TOKEN", "", &["a.test"])
            };
            match (Values::new(&[secret]), expected) {
                (Ok(values), Ok(expected)) => {
                    assert_eq!(values.known()[0].now.reveal(), expected);
                }
                (Err(error), Err(expected)) => {
                    let error = error.to_string();
                    assert!(
                        error.contains("the secret TOKEN") && error.contains(expected),
                        "{error}"
                    );
                }
                (values, expected) => panic!("got {values:?}, expected {expected:?}"),
            }
        }
        // `PATH` is always set.
        let source = SecretSource::Env("PATH".to_owned());
        let values = Values::new(&[SecretConfig {
            source,
            ..secret("A", "", &["a.test"])
        }]);
        let path = std::env::var("PATH").expect("PATH is set");
        assert_eq!(values.expect("a value").known()[0].now.reveal(), path);
    }

    #[test]
    fn notices_what_surrounds_a_value() {
        for value in [
            "TOKEN=abc",
            "export API_KEY = 'abc'",
            "TOKEN: abc",
            "\"abc\"",
            "'abc'",
            " abc",
            "# comment\nabc",
        ] {
            assert!(wrapping(value).is_some(), "{value}");
        }
        for value in [
            "YWJjZA==",
            "MFRGG===",
            "session=abc",
            "Bearer a'b",
            "-----BEGIN\nabc",
            "{\n}",
        ] {
            assert_eq!(wrapping(value), None, "{value}");
        }
    }

    #[test]
    fn rejects_a_value_that_could_not_be_redacted() {
        let short = secret("A", "7-bytes", &["a.test"]);
        let error = Values::new(&[short]).expect_err("too short").to_string();
        assert!(
            error.contains("8 bytes") && !error.contains("7-bytes"),
            "{error}"
        );
        assert!(Values::new(&[secret("A", "8-bytes!", &["a.test"])]).is_ok());
    }

    #[test]
    fn reloads_file_and_keeps_last_good_value() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("token");
        std::fs::write(&path, "value one").expect("written");
        let source = SecretSource::File(path.clone());
        let values = Values::new(&[SecretConfig {
            source,
            ..secret("A", "", &["a.test"])
        }]);
        let values = values.expect("a value");
        let now = || values.known()[0].now.reveal().to_owned();
        std::fs::write(&path, "value two").expect("written");
        assert_eq!(now(), "value one");
        values.reload();
        assert_eq!(now(), "value two");
        assert_eq!(values.known()[0].old[0].reveal(), "value one");
        std::fs::write(&path, "short").expect("written");
        values.reload();
        assert_eq!(now(), "value two");
        std::fs::remove_file(&path).expect("removed");
        values.reload();
        assert_eq!(now(), "value two");

        // No explicit reload is needed once the last read is a second old.
        std::fs::write(&path, "value three").expect("written");
        let second_ago = Instant::now()
            .checked_sub(RELOAD_INTERVAL)
            .expect("the machine has been up for more than a second");
        *values.looked.lock().expect("the lock is not poisoned") = second_ago;
        assert_eq!(values.current()[0].now.reveal(), "value three");
    }
}
