//! Access to the secrets that the operator's settings refer to by name, such as those of an MCP server.

use std::sync::{Arc, OnceLock};

use common::config::SecretText;

use super::{Redactor, Secrets};

impl Secrets {
    /// The current value of a secret. `name` must come from the configuration, never from a script.
    pub fn value(&self, name: &str) -> Option<SecretText> {
        let index = self.index_of(name)?;
        Some(self.0.values.current()[index].now.clone())
    }

    /// Returns a redactor for the named secrets, or `None` if there are none.
    pub fn redactor_for(&self, names: &[&str]) -> Option<Redactor> {
        let which = names.iter().filter_map(|name| self.index_of(name));
        let which: Vec<_> = which.collect();
        (!which.is_empty()).then(|| Redactor {
            parts: Arc::clone(&self.0),
            which,
            replacer: OnceLock::new(),
            stream: None,
        })
    }

    fn index_of(&self, name: &str) -> Option<usize> {
        let mut secrets = self.0.values.secrets().iter();
        secrets.position(|secret| secret.name == name)
    }
}
