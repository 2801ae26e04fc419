//! Settings for authentication and the audit log.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use url::Url;

use crate::config::{Error, QuotasConfig, Settings, TokensConfig, TokensError};

/// An authentication method.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum AuthMethod {
    /// Serve local clients without credentials.
    Off,
    /// An API key registered in the cluster.
    Keys,
    /// A signed token (JWT).
    Tokens,
}

/// Authentication, quotas and the audit log.
#[derive(Clone, Debug, Default)]
pub struct AccessConfig {
    /// Whether `--auth` lists API keys. They are also accepted if it lists no method.
    pub keys: bool,
    /// Token validation, if tokens are accepted.
    pub tokens: Option<TokensConfig>,
    /// The URL at which clients reach the server, without a trailing slash.
    pub public_url: Option<String>,
    /// Whether the node itself serves TLS, which determines its URL if there is no proxy.
    pub serves_tls: bool,
    /// Whether other machines may use the node without credentials, whatever it gives code access to.
    pub allow_anonymous: bool,
    /// Where the container engine publishes the port, as `[ADDRESS:]PORT`.
    pub published_at: Option<String>,
    /// Whether `/metrics` is served without authentication.
    pub metrics_open: bool,
    /// Per-owner quotas.
    pub quotas: QuotasConfig,
    /// The audit log, if enabled.
    pub audit: Option<AuditConfig>,
}

/// The audit log's destination and contents.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditConfig {
    /// The log file; `-` means standard output.
    pub file: PathBuf,
    /// Whether entries include the executed code.
    pub with_code: bool,
    /// Whether a request waits until it has a line on disk.
    pub is_strict: bool,
}

impl AccessConfig {
    /// Applies the defaults and validates the settings.
    pub(in crate::config) fn new(settings: &Settings) -> Result<Self, Error> {
        let tokens = TokensConfig::new(settings)?;
        let (keys, tokens) = match settings.auth.as_deref() {
            None => (false, tokens),
            Some(methods) => {
                let has = |method| methods.contains(&method);
                if has(AuthMethod::Off) && methods.len() > 1 {
                    return Err(Error::Against {
                        flag: "auth off",
                        other: "auth keys,tokens",
                        advice: "use either `off` or a list of methods",
                    });
                }
                if has(AuthMethod::Tokens) && tokens.is_none() {
                    return Err(Error::Needs {
                        flag: "auth tokens",
                        other: "oauth-issuer, --jwks-url or a JWT_SECRET",
                    });
                }
                (
                    has(AuthMethod::Keys),
                    tokens.filter(|_| has(AuthMethod::Tokens)),
                )
            }
        };
        let with_code = settings.audit_code.unwrap_or(false);
        if with_code && settings.audit_log.is_none() {
            return Err(Error::Needs {
                flag: "audit-code",
                other: "audit-log",
            });
        }
        let is_strict = settings.audit_strict.unwrap_or(false);
        if is_strict && settings.audit_log.is_none() {
            return Err(Error::Needs {
                flag: "audit-strict",
                other: "audit-log",
            });
        }
        let is_stdout = settings.audit_log.as_deref() == Some(Path::new("-"));
        if is_stdout && settings.http_port.is_none() && settings.sse_port.is_none() {
            return Err(Error::Against {
                flag: "audit-log -",
                other: "MCP on the standard streams",
                advice: "log to a file, or set --http-port",
            });
        }
        Ok(Self {
            keys,
            tokens,
            serves_tls: settings.tls_cert.is_some(),
            public_url: public_url(settings)?
                .map(|url| url.as_str().trim_end_matches('/').to_owned()),
            allow_anonymous: settings.allow_anonymous.unwrap_or(false),
            published_at: settings.published_at.clone(),
            metrics_open: settings.metrics_open.unwrap_or(false),
            quotas: QuotasConfig::new(settings)?,
            audit: settings.audit_log.clone().map(|file| AuditConfig {
                file,
                with_code,
                is_strict,
            }),
        })
    }

    /// Whether authentication is required.
    pub fn is_on(&self) -> bool {
        self.keys || self.tokens.is_some()
    }

    /// Whether only the container's host and the containers on its network can connect.
    pub fn is_published_on_loopback(&self) -> bool {
        let published = self.published_at.as_deref();
        let host = published.and_then(|published| published.rsplit_once(':'));
        host.and_then(|(host, _)| host.trim_matches(['[', ']']).parse::<IpAddr>().ok())
            .is_some_and(|address| address.is_loopback())
    }
}

/// Parses `--public-url`. A trailing `/mcp` is removed, because operators often paste the MCP endpoint's URL.
pub(in crate::config) fn public_url(settings: &Settings) -> Result<Option<Url>, TokensError> {
    let Some(given) = &settings.public_url else {
        return Ok(None);
    };
    let mut url = Url::parse(given).map_err(|_| TokensError::PublicUrl)?;
    let is_plain = matches!(url.scheme(), "http" | "https")
        && !url.authority().contains(['@', '"'])
        && url.query().is_none()
        && url.fragment().is_none();
    if !is_plain {
        return Err(TokensError::PublicUrl);
    }
    let path = url.path().trim_end_matches('/');
    let path = path.strip_suffix("/mcp").unwrap_or(path).to_owned();
    url.set_path(&path);
    Ok(Some(url))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(change: impl FnOnce(&mut Settings)) -> Result<AccessConfig, Error> {
        let mut settings = Settings::default();
        change(&mut settings);
        AccessConfig::new(&settings)
    }

    #[test]
    fn auth_is_off_until_jwt_secret_is_set() {
        assert!(!of(|_| {}).expect("valid settings").is_on());
        let secret = || Some("0123456789abcdef0123456789abcdef".to_owned());
        assert!(
            of(|it| it.jwt_secret = secret())
                .expect("valid settings")
                .tokens
                .is_some()
        );
        let off = of(|it| (it.jwt_secret, it.auth) = (secret(), Some(vec![AuthMethod::Off])));
        assert!(!off.expect("valid settings").is_on());
        let keys = of(|it| (it.jwt_secret, it.auth) = (secret(), Some(vec![AuthMethod::Keys])));
        let keys = keys.expect("valid settings");
        assert!(keys.keys && keys.tokens.is_none());
    }

    #[test]
    fn the_public_url_is_normalized_and_validated() {
        let parse =
            |url: &str| of(|it| it.public_url = Some(url.to_owned())).map(|it| it.public_url);
        for (given, base) in [
            ("https://JS.example.com:443/", "https://js.example.com"),
            ("https://js.example.com/mcp", "https://js.example.com"),
            ("http://mcp", "http://mcp"),
            (
                "https://example.com:8443/js/",
                "https://example.com:8443/js",
            ),
        ] {
            assert_eq!(parse(given).expect(given).as_deref(), Some(base));
        }
        for invalid in [
            "js.example.com",
            "ftp://a",
            "https://u:p@a",
            "https://a/?b",
            "https://a/#b",
        ] {
            assert!(parse(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn only_an_explicit_loopback_address_counts_as_a_private_port() {
        let is_private = |given: &str| {
            let config = of(|settings| settings.published_at = Some(given.to_owned()));
            config.expect("valid settings").is_published_on_loopback()
        };
        for given in ["127.0.0.1:8080", "127.0.0.2:", "[::1]:8080", "::1:8080"] {
            assert!(is_private(given), "{given}");
        }
        for given in ["8080", ":8080", "0.0.0.0:8080", "[::]:8080", "192.0.2.1:80"] {
            assert!(!is_private(given), "{given}");
        }
    }

    #[test]
    fn rejects_conflicting_settings() {
        assert!(of(|it| it.auth = Some(vec![AuthMethod::Tokens])).is_err());
        assert!(of(|it| it.auth = Some(vec![AuthMethod::Off, AuthMethod::Keys])).is_err());
        assert!(of(|it| it.audit_code = Some(true)).is_err());
        assert!(of(|settings| settings.audit_strict = Some(true)).is_err());
        let stdout = |port| of(move |it| (it.audit_log, it.http_port) = (Some("-".into()), port));
        assert!(stdout(None).is_err() && stdout(Some(8080)).is_ok());
    }
}
