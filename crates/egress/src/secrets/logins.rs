//! The secrets with `login = true`: databases to which the node logs in for the code.

use common::config::SecretConfig;

use super::{DatabaseUrl, Secrets, values};

/// A database that code reaches under a made-up name, without its password.
#[derive(Clone, Debug)]
pub struct Login {
    /// The secret's name, which is also that of its environment variable.
    pub name: String,
    /// The made-up host name.
    pub host: String,
    /// The secret's value.
    pub url: DatabaseUrl,
}

impl Login {
    /// Reads a login from its source. Returns `None` for another secret, and for a value that a node would not load.
    pub fn read(secret: &SecretConfig) -> Option<Self> {
        let value = secret.is_login.then(|| values::read(secret))?.ok()?;
        Self::new(secret, value.reveal())
    }

    fn new(secret: &SecretConfig, value: &str) -> Option<Self> {
        Some(Self {
            name: secret.name.clone(),
            host: secret.login_host(),
            url: DatabaseUrl::parse(value).ok()?,
        })
    }

    /// The value of the environment variable.
    pub fn public_url(&self) -> String {
        self.url.without_secrets(&self.host)
    }
}

impl Secrets {
    /// The logins, with their current values.
    pub fn logins(&self) -> Vec<Login> {
        let secrets = self.0.values.secrets();
        if secrets.iter().all(|secret| !secret.is_login) {
            return Vec::new();
        }
        let values = self.0.values.current();
        let pairs = secrets.iter().zip(values.iter());
        pairs
            .filter(|(secret, _)| secret.is_login)
            .filter_map(|(secret, value)| Login::new(secret, value.now.reveal()))
            .collect()
    }
}
