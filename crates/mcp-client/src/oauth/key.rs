//! The keys that encrypt logins. They come from the environment or a file, and are never replicated.

use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};

use aws_lc_rs::aead::{AES_256_GCM, Aad, NONCE_LEN, Nonce, RandomizedNonceKey};
use aws_lc_rs::hmac;
use base::erased::spawn_blocking;
use common::config::SecretText;

/// The environment variable with the keys that encrypt logins.
pub const LOGIN_KEY_VARIABLE: &str = "MCP_V8_LOGIN_KEY";
/// A key is not stretched, so it must be long and random.
const KEY_BYTES_MIN: usize = 32;
const FILE_BYTES_MAX: u64 = 4096;
/// The first byte of a ciphertext. The nonce, the encrypted text and the tag follow.
const FORMAT: u8 = 1;

/// Why this node cannot encrypt or decrypt a login.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// No key is configured.
    #[error(
        "this node has no login key (set {LOGIN_KEY_VARIABLE} on all nodes to one value from `openssl rand -hex 32`)"
    )]
    Missing,
    /// The key file cannot be read or created.
    #[error(
        "the login key's file is unusable: {reason} (check `login-key-file` in [tools], or set {LOGIN_KEY_VARIABLE})"
    )]
    File {
        /// The cause.
        reason: String,
    },
    /// A key is too short.
    #[error(
        "a login key needs at least {KEY_BYTES_MIN} characters (create one with `openssl rand -hex 32`)"
    )]
    TooShort,
    /// No key decrypts the login.
    #[error(
        "it was encrypted with another login key (all nodes need the same {LOGIN_KEY_VARIABLE})"
    )]
    Mismatch,
}

/// One or more keys. The first encrypts and all decrypt, which allows a rotation.
pub(super) struct LoginKeys(Vec<RandomizedNonceKey>);

impl LoginKeys {
    /// Reads `file`, or else the variable, or else the default file, which `may_create` allows to be generated.
    pub async fn load(file: Option<PathBuf>, may_create: bool) -> Result<Self, KeyError> {
        let text = spawn_blocking(move || read_source(file.as_deref(), may_create)).await;
        Self::parse(text.map_err(file_error)??.reveal())
    }

    fn parse(text: &str) -> Result<Self, KeyError> {
        let words: Vec<_> = text.split_whitespace().collect();
        if words.is_empty() || words.iter().any(|word| word.len() < KEY_BYTES_MIN) {
            return Err(KeyError::TooShort);
        }
        let label = hmac::Key::new(hmac::HMAC_SHA256, b"mcp-v8 login key 1");
        let keys = words.iter().map(|word| {
            let derived = hmac::sign(&label, word.as_bytes());
            RandomizedNonceKey::new(&AES_256_GCM, derived.as_ref()).expect("the hash has 256 bits")
        });
        Ok(Self(keys.collect()))
    }

    /// Encrypts a login, and binds it to the server's name.
    pub fn encrypt(&self, server: &str, mut text: Vec<u8>) -> Vec<u8> {
        let nonce = self.0[0].seal_in_place_append_tag(Aad::from(server.as_bytes()), &mut text);
        let nonce = nonce.expect("a login is below the cipher's size limit");
        let nonce: &[u8; NONCE_LEN] = nonce.as_ref();
        [[FORMAT].as_slice(), nonce.as_slice(), text.as_slice()].concat()
    }

    pub fn decrypt(&self, server: &str, ciphertext: &[u8]) -> Option<Vec<u8>> {
        let (nonce, encrypted) = ciphertext
            .strip_prefix(&[FORMAT])?
            .split_first_chunk::<NONCE_LEN>()?;
        self.0.iter().find_map(|key| {
            let mut buffer = encrypted.to_vec();
            let nonce = Nonce::assume_unique_for_key(*nonce);
            let text = key
                .open_in_place(nonce, Aad::from(server.as_bytes()), &mut buffer)
                .ok()?;
            Some(text.to_vec())
        })
    }
}

fn file_error(error: impl ToString) -> KeyError {
    let reason = error.to_string();
    KeyError::File { reason }
}

fn read_source(file: Option<&Path>, may_create: bool) -> Result<SecretText, KeyError> {
    if let Some(file) = file {
        return read_file(file).map_err(file_error);
    }
    if let Ok(text) = std::env::var(LOGIN_KEY_VARIABLE)
        && !text.is_empty()
    {
        return Ok(text.into());
    }
    let directory = default_directory().ok_or(KeyError::Missing)?;
    let file = directory.join("login.key");
    if !file.exists() {
        if !may_create {
            return Err(KeyError::Missing);
        }
        create_file(&directory, &file)
            .map_err(|error| file_error(format!("cannot create {}: {error}", file.display())))?;
    }
    read_file(&file).map_err(file_error)
}

fn read_file(path: &Path) -> io::Result<SecretText> {
    io::read_to_string(File::open(path)?.take(FILE_BYTES_MAX)).map(SecretText::from)
}

fn default_directory() -> Option<PathBuf> {
    let absolute = |name: &str| {
        std::env::var_os(name)
            .map(PathBuf::from)
            .filter(|path| path.is_absolute())
    };
    let settings =
        absolute("XDG_CONFIG_HOME").or_else(|| Some(absolute("HOME")?.join(".config")))?;
    Some(settings.join("mcp-v8"))
}

/// Creates the file atomically and with mode 0600. If another process is first, its key stays.
fn create_file(directory: &Path, path: &Path) -> io::Result<()> {
    let mut key = [0; KEY_BYTES_MIN];
    aws_lc_rs::rand::fill(&mut key)
        .map_err(|_| io::Error::other("no random numbers are available"))?;
    fs::create_dir_all(directory)?;
    let mut file = tempfile::NamedTempFile::new_in(directory)?;
    writeln!(file, "{}", common::util::hex::encode(&key))?;
    file.as_file().sync_all()?;
    match file.persist_noclobber(path) {
        Ok(_) => tracing::info!(path = %path.display(), "created the login key"),
        Err(failure) if failure.error.kind() == io::ErrorKind::AlreadyExists => {}
        Err(failure) => return Err(failure.error),
    }
    File::open(directory)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decrypts_only_an_intact_login_with_its_key_and_name() {
        let old = "a".repeat(32);
        let new = "b".repeat(32);
        let keys = |text: &str| LoginKeys::parse(text).unwrap();
        let ciphertext = keys(&old).encrypt("s", b"token".to_vec());
        assert_ne!(ciphertext, keys(&old).encrypt("s", b"token".to_vec()));
        assert_eq!(keys(&new).decrypt("s", &ciphertext), None);

        let both = keys(&format!("{new} {old}\n"));
        assert_eq!(both.decrypt("s", &ciphertext).unwrap(), b"token");
        assert_eq!(both.decrypt("other", &ciphertext), None);
        for index in 0..ciphertext.len() {
            let mut damaged = ciphertext.clone();
            damaged[index] ^= 1;
            assert_eq!(both.decrypt("s", &damaged), None);
            assert_eq!(both.decrypt("s", &ciphertext[..index]), None);
        }
        for text in ["", "short"] {
            assert_eq!(LoginKeys::parse(text).err(), Some(KeyError::TooShort));
        }
    }
}
