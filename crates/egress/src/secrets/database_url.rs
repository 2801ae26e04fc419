//! The value of a secret with `login = true`.

use common::config::SecretText;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use url::Url;

use super::AuthMethods;
use crate::policy::Destination;

/// The characters that are escaped in a user name.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'_').remove(b'-').remove(b'.');

/// Names of the system's root certificates, which the node trusts anyway.
const SYSTEM_ROOTS: [&str; 4] = [
    "system",
    "/etc/ssl/cert.pem",
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
];
/// Parameters that ask for what the node does anyway.
const USUAL_SETTINGS: [(&str, &str); 11] = [
    ("allownativepasswords", "true"),
    ("ssl_disabled", "false"),
    ("ssl_max_protocol_version", "tlsv1.3"),
    ("ssl_min_protocol_version", "tlsv1"),
    ("ssl_min_protocol_version", "tlsv1.1"),
    ("ssl_min_protocol_version", "tlsv1.2"),
    ("sslcertmode", "allow"),
    ("sslcertmode", "disable"),
    ("sslcompression", "0"),
    ("sslnegotiation", "postgres"),
    ("sslsni", "1"),
];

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

/// Why a value is not a database's URL. No message has any part of the value but a parameter's name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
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
        "the URL has an unknown TLS setting: use `sslmode` with verify-full, require, no-verify or disable; \
         `sslnegotiation=direct` needs one of the first three"
    )]
    TlsMode,
    /// The URL has a parameter that the node cannot honour.
    #[error(
        "the node cannot honour the URL's parameter `{name}`: remove it. The node takes the server from before the path, \
         TLS from `sslmode`, and a private CA from --net-ca FILE, and has no client certificate"
    )]
    Parameter {
        /// The parameter, or an ellipsis if it could be the rest of an unescaped password.
        name: String,
    },
    /// `require_auth` or `channel_binding` has an unknown value.
    #[error(
        "the URL has an unknown login setting: `channel_binding` takes require, prefer or disable, and `require_auth` \
         a list of scram-sha-256, md5, password and none, with `!` before all or none of them"
    )]
    AuthSetting,
    /// The URL demands a protection that the node cannot give.
    #[error(
        "the node cannot enforce the URL's parameter `{name}` for this database: remove it, and rely on TLS"
    )]
    Unenforceable {
        /// The parameter.
        name: &'static str,
    },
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
    /// Whether PostgreSQL gets a TLS handshake at once, without a request for it.
    pub starts_with_tls: bool,
    /// Whether PostgreSQL's login must be bound to the TLS connection.
    pub requires_channel_binding: bool,
    /// The methods with which the node may log in to PostgreSQL.
    pub auth_methods: AuthMethods,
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
        let (kind, scheme_has_tls) = parse_scheme(url.scheme())?;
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
        let is_loopback = match destination.address() {
            Some(address) => address.to_canonical().is_loopback(),
            None => kind == DatabaseKind::Redis && destination.host.to_string() == "localhost",
        };
        let mut parsed = Self {
            kind,
            destination,
            user: decode(url.username())?,
            password: decode(url.password().unwrap_or_default())?.into(),
            database: decode(url.path().trim_start_matches('/'))?,
            encryption: if is_loopback && !scheme_has_tls {
                Encryption::None
            } else {
                Encryption::Verified
            },
            starts_with_tls: false,
            requires_channel_binding: false,
            auth_methods: AuthMethods::default(),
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
        if parsed.starts_with_tls && parsed.encryption == Encryption::None {
            return Err(DatabaseUrlError::TlsMode);
        }
        if parsed.user.is_empty() && kind != DatabaseKind::Redis {
            return Err(DatabaseUrlError::NoUser);
        }
        Ok(parsed)
    }

    /// Returns whether the parameter is the node's. The others are for the driver.
    fn apply_parameter(&mut self, name: &str, value: String) -> Result<bool, DatabaseUrlError> {
        let is_postgres = self.kind == DatabaseKind::Postgres;
        let unenforceable = |name| Err(DatabaseUrlError::Unenforceable { name });
        let setting = value.to_ascii_lowercase();
        let is_on = ["true", "1", "required", "cert_required"].contains(&setting.as_str());
        let is_server = ["host", "hostaddr", "port", "socket", "unix_socket"].contains(&name);
        match name {
            "user" | "username" => self.user = value,
            "password" | "pwd" => self.password = value.into(),
            "channel_binding" | "channel-binding" | "channelbinding" => match value.as_str() {
                "prefer" | "disable" => {}
                "require" if is_postgres => self.requires_channel_binding = true,
                "require" => return unenforceable("channel_binding"),
                _ => return Err(DatabaseUrlError::AuthSetting),
            },
            "require_auth" | "require-auth" | "requireauth" => {
                if !is_postgres {
                    return unenforceable("require_auth");
                }
                self.auth_methods =
                    AuthMethods::parse(&value).ok_or(DatabaseUrlError::AuthSetting)?;
            }
            "gssencmode" if value == "prefer" || value == "disable" => {}
            "gssencmode" => return unenforceable("gssencmode"),
            "requirepeer" => return unenforceable("requirepeer"),
            "sslmode" | "ssl-mode" | "ssl_mode" | "ssl" | "tls" | "sslaccept" | "usessl" => {
                self.encryption = encryption(&value)?;
            }
            "requiressl" | "require_ssl" | "verifyservercertificate" | "encrypt" | "secure" => {
                if value != "false" && value != "0" {
                    self.encryption = Encryption::Verified;
                }
            }
            "sslrootcert" | "ssl_ca" | "ssl-ca" | "ssl_ca_certs"
                if SYSTEM_ROOTS.contains(&value.as_str()) =>
            {
                self.encryption = Encryption::Verified;
            }
            "ssl_cert_reqs" | "ssl_check_hostname" | "ssl_verify_cert" | "ssl_verify_identity"
                if is_on =>
            {
                self.encryption = Encryption::Verified;
            }
            "ssl_cert_reqs" if setting == "none" || setting == "cert_none" => {
                self.encryption = Encryption::Unverified
            }
            "ssl_disabled" if is_on => self.encryption = Encryption::None,
            "sslnegotiation" if is_postgres && setting == "direct" => {
                self.starts_with_tls = true;
            }
            _ if USUAL_SETTINGS.contains(&(name, setting.as_str())) => {}
            _ if is_server
                || name.contains("ssl")
                || name.contains("tls")
                || name.contains("pass") =>
            {
                let is_letter =
                    |byte: u8| byte.is_ascii_lowercase() || byte == b'_' || byte == b'-';
                let is_name = !value.is_empty() && name.bytes().all(is_letter);
                let name = if is_name { name } else { "…" }.to_owned();
                return Err(DatabaseUrlError::Parameter { name });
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

/// Returns the protocol, and whether the scheme asks for TLS.
fn parse_scheme(scheme: &str) -> Result<(DatabaseKind, bool), DatabaseUrlError> {
    let mut parts = scheme.split('+');
    let (kind, mut has_tls) = match parts.next() {
        Some("postgres" | "postgresql") => (DatabaseKind::Postgres, false),
        Some("mysql" | "mariadb") => (DatabaseKind::Mysql, false),
        Some("redis") => (DatabaseKind::Redis, false),
        Some("rediss") => (DatabaseKind::Redis, true),
        _ => return Err(DatabaseUrlError::Scheme),
    };
    for part in parts {
        let is_transport = ["ssh", "srv", "unix", "socket"].contains(&part);
        if part.contains("tls") || part.contains("ssl") {
            has_tls = true;
        } else if is_transport || kind == DatabaseKind::Redis {
            // Anything else is the name of a driver, as in SQLAlchemy's URLs.
            return Err(DatabaseUrlError::Scheme);
        }
    }
    Ok((kind, has_tls))
}

/// Every mode that asks for TLS verifies it, because the password goes to whoever answers.
fn encryption(mode: &str) -> Result<Encryption, DatabaseUrlError> {
    match mode.to_ascii_lowercase().replace('_', "-").as_str() {
        "disable" | "disabled" | "false" | "0" => Ok(Encryption::None),
        // mysql2 takes its options as JSON.
        r#"{"rejectunauthorized":true}"# => Ok(Encryption::Verified),
        "no-verify"
        | "skip-verify"
        | "accept-invalid-certs"
        | r#"{"rejectunauthorized":false}"# => Ok(Encryption::Unverified),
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
                "postgresql+psycopg://db:6543/shop?user=a%40b&password=hunter2&channel_binding=require&require_auth=md5",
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
            (
                "postgres://a:b@db/c?sslmode=verify-full&sslrootcert=system&sslnegotiation=direct",
                Encryption::Verified,
            ),
            (
                "postgres://a:b@db/c?sslsni=1&sslcompression=0&ssl_min_protocol_version=TLSv1.2",
                Encryption::Verified,
            ),
            (
                "mysql://a:b@127.0.0.1/c?ssl_ca=/etc/ssl/cert.pem&ssl_verify_identity=true",
                Encryption::Verified,
            ),
            (
                "mysql://a:b@db/c?sslaccept=accept_invalid_certs",
                Encryption::Unverified,
            ),
            (
                "rediss://:b@db?ssl_cert_reqs=CERT_NONE",
                Encryption::Unverified,
            ),
            ("postgres://a:b@[::1]/c", Encryption::None),
            ("postgres://a:b@10.0.0.1/c", Encryption::Verified),
            ("postgres://a:b@[fd00::1]/c", Encryption::Verified),
            ("mysql://a:b@10.0.0.1/c", Encryption::Verified),
            ("mysql://a:b@10.0.0.1/c?sslmode=disable", Encryption::None),
            ("mysql+pymysql://a:b@127.0.0.1/c", Encryption::None),
            ("mysql+ssl://a:b@127.0.0.1/c", Encryption::Verified),
            ("redis://:b@cache", Encryption::Verified),
            ("redis://:b@10.0.0.1", Encryption::Verified),
            ("redis://:b@cache?sslmode=disable", Encryption::None),
            ("redis://:b@localhost", Encryption::None),
            ("redis://:b@127.0.0.1", Encryption::None),
            ("redis+tls://:b@127.0.0.1", Encryption::Verified),
            ("REDIS+SSL://:b@localhost", Encryption::Verified),
        ] {
            let url = DatabaseUrl::parse(text).expect(text);
            assert_eq!(url.encryption, expected, "{text}");
        }
    }

    #[test]
    fn rejects_what_could_expose_a_password_or_be_ignored() {
        use DatabaseUrlError::{AuthSetting, Malformed, NoUser, Scheme, TlsMode};
        let parameter = |name: &str| DatabaseUrlError::Parameter {
            name: name.to_owned(),
        };
        let unenforceable = |name| DatabaseUrlError::Unenforceable { name };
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
            ("redis+sentinel://:a@cache", Scheme),
            ("postgres+ssh://app:a@db/shop", Scheme),
            ("postgres://app:a@db/?require_auth=scram", AuthSetting),
            ("postgres://app:a@db/?require_auth=md5,!none", AuthSetting),
            ("postgres://app:a@db/?channel_binding=required", AuthSetting),
            (
                "postgres://app:a@db/?gssencmode=require",
                unenforceable("gssencmode"),
            ),
            (
                "mysql://app:a@db/?require_auth=md5",
                unenforceable("require_auth"),
            ),
            (
                "redis://:a@db?channel_binding=require",
                unenforceable("channel_binding"),
            ),
            ("postgres://db/shop", NoUser),
            ("postgres://app:a@db/shop?sslmode=allow", TlsMode),
            (
                "postgres://app:a@db/shop?sslrootcert=/ca.pem",
                parameter("sslrootcert"),
            ),
            (
                "postgres://app:a@db/shop?sslpassword=a",
                parameter("sslpassword"),
            ),
            ("postgres://app:a@db/shop?host=other", parameter("host")),
            ("postgres://app:a@db/shop?sslsni=0", parameter("sslsni")),
            (
                "postgres://app@db/shop?password=my&passphrase",
                parameter("…"),
            ),
            (
                "postgres://app:a@db/?sslnegotiation=direct&sslmode=disable",
                TlsMode,
            ),
        ] {
            assert_eq!(DatabaseUrl::parse(text).err(), Some(expected), "{text}");
        }
    }
}
