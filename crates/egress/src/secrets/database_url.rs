//! The value of a secret with `login = true`.

use common::config::SecretText;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use url::Url;

use crate::policy::Destination;

/// The characters that are escaped in a user name.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'_').remove(b'-').remove(b'.');

/// The protocols in which the node can log in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DatabaseKind {
    /// PostgreSQL.
    Postgres,
    /// MySQL and MariaDB.
    Mysql,
    /// Redis and Valkey.
    Redis,
}

impl DatabaseKind {
    /// The product's name.
    pub fn name(self) -> &'static str {
        match self {
            Self::Postgres => "PostgreSQL",
            Self::Mysql => "MySQL",
            Self::Redis => "Redis",
        }
    }

    /// The scheme that all drivers accept, for a connection without TLS.
    fn scheme(self) -> &'static str {
        match self {
            Self::Postgres => "postgresql",
            Self::Mysql => "mysql",
            Self::Redis => "redis",
        }
    }

    fn default_port(self) -> u16 {
        match self {
            Self::Postgres => 5432,
            Self::Mysql => 3306,
            Self::Redis => 6379,
        }
    }
}

/// How the node protects its connection to a database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encryption {
    /// No TLS.
    None,
    /// TLS with any certificate.
    Unverified,
    /// TLS with a trusted certificate for the host.
    Verified,
}

/// Why a value is not a database's URL. No message has any part of the value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DatabaseUrlError {
    /// The text does not parse, or parses in a way that suggests an unescaped password.
    #[error(
        "with `login = true`, the value must be a URL such as postgres://USER:PASSWORD@HOST:PORT/DATABASE, with one \
         host; percent-encode any of `@ / ? # %` in the password"
    )]
    Malformed,
    /// The scheme is not supported.
    #[error(
        "with `login = true`, the URL must start with postgres://, mysql://, redis:// or rediss://"
    )]
    Scheme,
    /// The URL names no user.
    #[error("the URL names no user: write USER:PASSWORD@ before the host")]
    NoUser,
    /// The TLS mode is unknown.
    #[error(
        "the URL has an unknown TLS setting: use `sslmode` with verify-full, require, no-verify or disable"
    )]
    TlsMode,
    /// The URL has a parameter that the node cannot honour.
    #[error(
        "the URL's parameters name a host, a port, a file or a client certificate, which the node does not use: remove \
         them, and pass a private CA with --net-ca FILE"
    )]
    Parameter,
}

/// A database's address and credentials.
#[derive(Clone, Debug)]
pub struct DatabaseUrl {
    /// The protocol.
    pub kind: DatabaseKind,
    /// The server.
    pub destination: Destination,
    /// The user. It is empty for the default user of Redis.
    pub user: String,
    /// The password, which may be empty.
    pub password: SecretText,
    /// The database, which may be empty.
    pub database: String,
    /// How the connection is protected.
    pub encryption: Encryption,
    /// Whether PostgreSQL's login must be bound to the TLS connection.
    pub requires_channel_binding: bool,
    /// The path and the driver's own parameters, as they were written.
    suffix: String,
}

impl DatabaseUrl {
    /// Parses a URL.
    ///
    /// # Errors
    /// The text is not such a URL, or has a parameter that the node cannot honour.
    pub fn parse(text: &str) -> Result<Self, DatabaseUrlError> {
        let url = Url::parse(text).map_err(|_| DatabaseUrlError::Malformed)?;
        // SQLAlchemy's URLs name a driver after a plus sign.
        let scheme = url.scheme().split('+').next().unwrap_or_default();
        let kind = match scheme {
            "postgres" | "postgresql" => DatabaseKind::Postgres,
            "mysql" | "mariadb" => DatabaseKind::Mysql,
            "redis" | "rediss" => DatabaseKind::Redis,
            _ => return Err(DatabaseUrlError::Scheme),
        };
        // After an unescaped `/`, `?` or `#` in a password, its rest would pass for a part that code may see.
        let query = url.query().unwrap_or_default();
        if url.path().contains('@') || query.contains('@') || url.fragment().is_some() {
            return Err(DatabaseUrlError::Malformed);
        }
        // Other notations append settings with `;` or `,`, among them the password.
        let has_settings = |part: &str| part.contains([';', ',', '=']);
        let mut values = query.split('&').filter_map(|pair| pair.split_once('='));
        let is_password = |value: &str| {
            let value = value.to_ascii_lowercase();
            value.contains("password=") || value.contains("pwd=")
        };
        if has_settings(url.path()) || values.any(|(_, value)| is_password(value)) {
            return Err(DatabaseUrlError::Malformed);
        }
        let host = url.host_str().filter(|host| !host.contains(','));
        let port = url.port().unwrap_or(kind.default_port());
        let destination = host.and_then(|host| Destination::tcp(host, port));
        let destination = destination.ok_or(DatabaseUrlError::Malformed)?;
        let is_plain = match kind {
            DatabaseKind::Redis => scheme == "redis",
            DatabaseKind::Postgres | DatabaseKind::Mysql => destination.address().is_some(),
        };
        let mut parsed = Self {
            kind,
            destination,
            user: decode(url.username())?,
            password: decode(url.password().unwrap_or_default())?.into(),
            database: decode(url.path().trim_start_matches('/'))?,
            encryption: if is_plain {
                Encryption::None
            } else {
                Encryption::Verified
            },
            requires_channel_binding: false,
            suffix: url.path().to_owned(),
        };
        let mut separator = '?';
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            if !parsed.apply_parameter(&decode(name)?.to_ascii_lowercase(), decode(value)?)? {
                parsed.suffix.push(separator);
                parsed.suffix.push_str(pair);
                separator = '&';
            }
        }
        if parsed.user.is_empty() && kind != DatabaseKind::Redis {
            return Err(DatabaseUrlError::NoUser);
        }
        Ok(parsed)
    }

    /// Returns whether the parameter is the node's. The others are for the driver.
    fn apply_parameter(&mut self, name: &str, value: String) -> Result<bool, DatabaseUrlError> {
        match name {
            "user" | "username" => self.user = value,
            "password" | "pwd" => self.password = value.into(),
            "channel_binding" => self.requires_channel_binding = value == "require",
            "sslmode" | "ssl-mode" | "ssl_mode" | "ssl" | "tls" | "sslaccept" | "usessl" => {
                self.encryption = encryption(&value)?;
            }
            "requiressl" | "require_ssl" if value == "false" || value == "0" => {}
            "requiressl" | "require_ssl" => self.encryption = Encryption::Verified,
            "sslrootcert" if value == "system" => self.encryption = Encryption::Verified,
            "host" | "hostaddr" | "port" | "socket" | "unix_socket" => {
                return Err(DatabaseUrlError::Parameter);
            }
            _ if name.contains("ssl") || name.contains("tls") || name.contains("pass") => {
                return Err(DatabaseUrlError::Parameter);
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// The URL for a driver that connects to `host` and lets the node log in.
    pub(super) fn without_secrets(&self, host: &str) -> String {
        let user = match self.kind {
            // With a user, some drivers would send `AUTH` themselves.
            DatabaseKind::Redis => String::new(),
            DatabaseKind::Postgres | DatabaseKind::Mysql => {
                format!("{}@", utf8_percent_encode(&self.user, ESCAPED))
            }
        };
        let scheme = self.kind.scheme();
        let port = self.destination.port;
        format!("{scheme}://{user}{host}:{port}{}", self.suffix)
    }
}

/// Every mode that asks for TLS verifies it, because the password goes to whoever answers.
fn encryption(mode: &str) -> Result<Encryption, DatabaseUrlError> {
    match mode.to_ascii_lowercase().replace('_', "-").as_str() {
        "disable" | "disabled" | "false" | "0" => Ok(Encryption::None),
        // mysql2 takes its options as JSON.
        r#"{"rejectunauthorized":true}"# => Ok(Encryption::Verified),
        "no-verify" | r#"{"rejectunauthorized":false}"# => Ok(Encryption::Unverified),
        "verify-full" | "verify-identity" | "verify-ca" | "require" | "required" | "prefer"
        | "preferred" | "strict" | "true" | "1" => Ok(Encryption::Verified),
        _ => Err(DatabaseUrlError::TlsMode),
    }
}

/// The protocols end their strings with NUL, so no part may contain one.
fn decode(text: &str) -> Result<String, DatabaseUrlError> {
    match percent_decode_str(text).decode_utf8() {
        Ok(decoded) if !decoded.contains('\0') => Ok(decoded.into_owned()),
        _ => Err(DatabaseUrlError::Malformed),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn code_sees_neither_the_password_nor_the_tls_settings() {
        for (text, public, password) in [
            (
                "postgres://app:s%2Fcret@db.example.com/shop?sslmode=require&application_name=a%20b",
                "postgresql://app@db.invalid:5432/shop?application_name=a%20b",
                "s/cret",
            ),
            (
                "postgresql+psycopg://db:6543/shop?user=a%40b&password=hunter2&channel_binding=require",
                "postgresql://a%40b@db.invalid:6543/shop",
                "hunter2",
            ),
            (
                "mysql://root:p@ss@10.0.0.1/shop?ssl-mode=REQUIRED",
                "mysql://root@db.invalid:3306/shop",
                "p@ss",
            ),
            (
                "rediss://app:hunter2@[::1]:6380/2",
                "redis://db.invalid:6380/2",
                "hunter2",
            ),
        ] {
            let url = DatabaseUrl::parse(text).expect(text);
            assert_eq!(url.without_secrets("db.invalid"), public);
            assert_eq!(url.password.reveal(), password);
            assert_eq!(url.encryption, Encryption::Verified, "{text}");
            assert!(!format!("{url:?}").contains(password), "{url:?}");
        }
    }

    #[test]
    fn tls_is_verified_unless_the_url_says_otherwise() {
        for (text, expected) in [
            ("postgres://a:b@db/c", Encryption::Verified),
            ("postgres://a:b@localhost/c", Encryption::Verified),
            ("postgres://a:b@db/c?sslmode=disable", Encryption::None),
            ("mysql://a:b@db/c?sslmode=no-verify", Encryption::Unverified),
            ("postgres://a:b@127.0.0.1/c", Encryption::None),
            ("mysql://a:b@127.0.0.1/c?useSSL=true", Encryption::Verified),
            ("mysql://a:b@127.0.0.1/c?requireSSL=1", Encryption::Verified),
            (
                r#"mysql://a:b@127.0.0.1/c?ssl={"rejectUnauthorized":true}"#,
                Encryption::Verified,
            ),
            ("redis://:b@cache", Encryption::None),
        ] {
            let url = DatabaseUrl::parse(text).expect(text);
            assert_eq!(url.encryption, expected, "{text}");
        }
    }

    #[test]
    fn rejects_what_could_expose_a_password_or_be_ignored() {
        use DatabaseUrlError::{Malformed, NoUser, Parameter, Scheme, TlsMode};
        for (text, expected) in [
            ("postgres://app:12/34@db/shop", Malformed),
            ("postgres://app:12?34@db/shop", Malformed),
            ("postgres://app:12#34@db/shop", Malformed),
            ("postgres://app:a%00b@db/shop", Malformed),
            ("postgres://app:a@one,two/shop", Malformed),
            ("redis://cache/0;password=a", Malformed),
            ("mysql://app@db/shop?charset=utf8;Pwd=a", Malformed),
            ("postgres:///shop", Malformed),
            ("host=db password=a", Malformed),
            ("mongodb://app:a@db/shop", Scheme),
            ("postgres://db/shop", NoUser),
            ("postgres://app:a@db/shop?sslmode=allow", TlsMode),
            ("postgres://app:a@db/shop?sslrootcert=/ca.pem", Parameter),
            ("postgres://app:a@db/shop?sslpassword=a", Parameter),
            ("postgres://app:a@db/shop?host=other", Parameter),
        ] {
            assert_eq!(DatabaseUrl::parse(text).err(), Some(expected), "{text}");
        }
    }
}
