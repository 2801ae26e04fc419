//! Errors in network rules and secrets.

use crate::config::HostError;

/// An invalid network rule or secret.
#[derive(Debug, thiserror::Error)]
pub enum NetError {
    /// A host entry is malformed.
    #[error("{place}: {source}")]
    Host {
        /// The flag or table that contains the entry.
        place: String,
        /// Why the entry is invalid.
        source: HostError,
    },
    /// A table lists no hosts.
    #[error("{table} names no host: add a list such as `hosts = [\"api.example.com\"]`")]
    NoHosts {
        /// The table.
        table: String,
    },
    /// A secret lists no hosts, and is neither a login nor an HMAC key.
    #[error(
        "{table} names no host: add a list such as `hosts = [\"api.example.com\"]`, or `login = true` if the value is a \
         database's URL, or `sign = \"hmac\"` if it is the key of signatures"
    )]
    SecretWithoutHosts {
        /// The table.
        table: String,
    },
    /// A secret's source looks like the value itself.
    #[error(
        "`{key}` of {table} has a URL, but must name where the value is: use `value` for the URL itself"
    )]
    SecretAsSource {
        /// The table.
        table: String,
        /// The key.
        key: &'static str,
    },
    /// A rule's name is invalid.
    #[error(
        "[net.{name}] has an invalid name: use up to 64 letters, digits, `-`, `_` and `.` (quote a name with a dot)"
    )]
    RuleName {
        /// The name.
        name: String,
    },
    /// A rule would allow any name to resolve to a private address.
    #[error(
        "{table} combines `public` with `private = true`: list the names or networks that may use private addresses"
    )]
    PrivateAndPublic {
        /// The table.
        table: String,
    },
    /// A rule lists port 0.
    #[error("`ports` of {table} contains 0: a port is a number from 1 to 65535")]
    Port {
        /// The table.
        table: String,
    },
    /// A path prefix is malformed.
    #[error("`paths` of {table} contains {path:?}: a path begins with `/` and has no `?` or `#`")]
    Path {
        /// The table.
        table: String,
        /// The invalid path.
        path: String,
    },
    /// A path is written as a pattern, which would match nothing.
    #[error(
        "`paths` of {table} contains {path:?}, but has no wildcards or parameters: write the whole segments before \
         them, which cover every path below"
    )]
    PathPattern {
        /// The table.
        table: String,
        /// The invalid path.
        path: String,
    },
    /// An approval rule would guard a method that no service has.
    #[error(
        "`methods` of {table} contains the unknown method {method:?}, so the rule would guard nothing: correct it, or \
         remove `methods` to guard all of them"
    )]
    UnknownMethod {
        /// The table.
        table: String,
        /// The method.
        method: String,
    },
    /// A method is malformed.
    #[error(
        "`methods` of {table} contains {method:?}: use an HTTP method such as GET or POST, or WEBSOCKET"
    )]
    Method {
        /// The table.
        table: String,
        /// The invalid method.
        method: String,
    },
    /// A rule for TCP connections has a key that applies only to HTTP.
    #[error(
        "{table} combines `{key}` with {entry}, but the node cannot see requests inside a connection: move the entry \
         to a table of its own, and limit it with the database's roles"
    )]
    HttpKeyWithTcp {
        /// The table.
        table: String,
        /// The key.
        key: &'static str,
        /// The first `tcp://` entry.
        entry: String,
    },
    /// A secret lists a `tcp://` entry.
    #[error(
        "`hosts` of {table} contains a tcp:// entry, but placeholders are replaced only in HTTP requests: for a \
         database, make the value its URL, remove `hosts`, and set `login = true`"
    )]
    SecretForTcp {
        /// The table.
        table: String,
    },
    /// A login has a key that applies only to HTTP.
    #[error(
        "{table} combines `login = true` with `{key}`: remove that key; the URL names the host"
    )]
    HttpKeyWithLogin {
        /// The table.
        table: String,
        /// The key.
        key: &'static str,
    },
    /// An HMAC key has a key that applies only to HTTP.
    #[error(
        "{table} has `sign = \"hmac\"`, so it is never sent: remove `hosts`, `in` and `key-id`. To send the value too, \
         add a second secret with the same source"
    )]
    HttpKeyWithHmac {
        /// The table.
        table: String,
    },
    /// A login's name does not give a host name of its own.
    #[error(
        "{table} cannot be a login under this name, which becomes part of a host name: use at most 63 characters, \
         and a name that differs from those of other logins by more than case"
    )]
    LoginName {
        /// The table.
        table: String,
    },
    /// A secret's name is invalid.
    #[error(
        "[secrets.{name}] has an invalid name: it becomes a key of `process.env`, so use up to 64 letters, digits and \
         `_`, and do not start with a digit"
    )]
    SecretName {
        /// The name.
        name: String,
    },
    /// A secret has no source, or more than one.
    #[error("{table} needs one of `from-env`, `from-file` and `value`")]
    SecretSource {
        /// The table.
        table: String,
    },
    /// A secret could be sent to any public host.
    #[error(
        "`hosts` of {table} contains `public`: list the specific hosts that may receive the secret"
    )]
    SecretForAll {
        /// The table.
        table: String,
    },
    /// Only one of `sign` and `key-id` is set.
    #[error(
        "{table}: `sign = \"aws4\"` and `key-id = \"AWS_ACCESS_KEY_ID\"` must be set together; `key-id` names the \
         secret that holds the access key id"
    )]
    SignNeeds {
        /// The table.
        table: String,
    },
    /// `key-id` does not name a configured secret.
    #[error(
        "`key-id` of {table} does not name a secret: add a table such as [secrets.AWS_ACCESS_KEY_ID] and use its name"
    )]
    KeyId {
        /// The table.
        table: String,
    },
}
