//! `require_auth` in the URL of a PostgreSQL login.

/// The names that libpq accepts. The node cannot log in with the last three.
const NAMES: [&str; 7] = [
    "none",
    "password",
    "md5",
    "scram-sha-256",
    "gss",
    "sspi",
    "oauth",
];

/// What a PostgreSQL server can ask for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuthMethod {
    /// Nothing: the server accepts the user at once.
    None,
    /// The password itself.
    Password,
    /// A hash of the password.
    Md5,
    /// A proof of the password, which the server must also give.
    Scram,
}

impl AuthMethod {
    /// The name in `require_auth`.
    pub fn name(self) -> &'static str {
        NAMES[self as usize]
    }
}

/// The methods that a URL allows. The default is all of them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AuthMethods {
    refused: Vec<&'static str>,
}

impl AuthMethods {
    /// Parses a list of the allowed methods, or of the refused ones, each with a leading `!`.
    pub(super) fn parse(list: &str) -> Option<Self> {
        let is_negated = list.starts_with('!');
        let prefix = if is_negated { "!" } else { "" };
        let listed = list.split(',').map(|entry| {
            entry
                .strip_prefix(prefix)
                .filter(|name| NAMES.contains(name))
        });
        let listed: Vec<&str> = listed.collect::<Option<_>>()?;
        let refused = NAMES
            .into_iter()
            .filter(|name| listed.contains(name) == is_negated);
        Some(Self {
            refused: refused.collect(),
        })
    }

    /// Whether the node may log in with this method.
    pub fn allows(&self, method: AuthMethod) -> bool {
        !self.refused.contains(&method.name())
    }
}
