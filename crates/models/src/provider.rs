//! The address and key of each provider.

use common::config::{ModelsConfig, ProviderConfig, SecretText};
use hyper::HeaderMap;
use hyper::header::HeaderValue;
use url::Url;

use crate::protocol::Protocol;
use crate::{ModelError, StartError, headers};

const URL_SYNTAX: &str = "use an http:// or https:// URL without a user name or password";
const ANTHROPIC_HEADERS: &str = "ANTHROPIC_CUSTOM_HEADERS";

/// A server that speaks one of the protocols.
#[derive(Debug)]
pub(crate) struct Provider {
    pub protocol: Protocol,
    /// An invalid variable fails only this provider's calls, because it may be set for another program.
    base_url: Result<Url, ModelError>,
    pub has_custom_url: bool,
    headers: Result<HeaderMap, ModelError>,
    /// The variable that holds the key, or the setting that would name one.
    pub key_variable: String,
    key: Option<SecretText>,
    /// Whether the key comes from the SDK's second variable, which is often set for another program.
    pub has_fallback_key: bool,
    pub default_model: Option<String>,
}

/// A protocol's defaults. The variables are those of the provider's own tools.
struct Defaults {
    key_variable: &'static str,
    url_variable: &'static str,
    base_url: &'static str,
    model: Option<&'static str>,
}

fn defaults(protocol: Protocol, config: &ModelsConfig) -> (Defaults, &ProviderConfig) {
    let openai = |model| Defaults {
        key_variable: "OPENAI_API_KEY",
        url_variable: "OPENAI_BASE_URL",
        base_url: "https://api.openai.com/v1",
        model,
    };
    match protocol {
        Protocol::Anthropic => {
            let defaults = Defaults {
                key_variable: "ANTHROPIC_API_KEY",
                url_variable: "ANTHROPIC_BASE_URL",
                base_url: "https://api.anthropic.com",
                model: Some("claude-sonnet-5-6"),
            };
            (defaults, &config.anthropic)
        }
        Protocol::Gemini => {
            let defaults = Defaults {
                key_variable: "GEMINI_API_KEY",
                url_variable: "GOOGLE_GEMINI_BASE_URL",
                base_url: "https://generativelanguage.googleapis.com",
                model: Some("gemini-4-hydrogen"),
            };
            (defaults, &config.gemini)
        }
        Protocol::Responses => (openai(Some("gpt-6.2-sol")), &config.openai),
        Protocol::Chat => (openai(None), &config.chat),
    }
}

impl Provider {
    /// Combines the provider's table with the environment, in which an empty variable counts as unset.
    pub fn new(
        protocol: Protocol,
        config: &ModelsConfig,
        environment: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Self, StartError> {
        let (defaults, table) = defaults(protocol, config);
        let variable = |name: &str| {
            let value = environment(name)?.trim().to_owned();
            (!value.is_empty()).then_some(value)
        };
        let url_from_environment = variable(defaults.url_variable);
        let base_url = match &table.base_url {
            Some(text) => Ok(parse_url(text).ok_or(StartError::BaseUrl {
                provider: protocol.prefix(),
                expected: URL_SYNTAX,
            })?),
            None => parse_url(url_from_environment.as_deref().unwrap_or(defaults.base_url))
                .ok_or_else(|| ModelError::InvalidVariable {
                    variable: defaults.url_variable.to_owned(),
                    expected: URL_SYNTAX,
                }),
        };
        // A compatible server with an address of its own must not receive OpenAI's key.
        let is_other_server = protocol == Protocol::Chat && table.base_url.is_some();
        let default_variable = (!is_other_server).then_some(defaults.key_variable);
        let key_variable = table.key_env.as_deref().or(default_variable);
        let fallback = match protocol {
            _ if table.key_env.is_some() || variable(defaults.key_variable).is_some() => None,
            Protocol::Anthropic => Some("ANTHROPIC_AUTH_TOKEN"),
            Protocol::Gemini => Some("GOOGLE_API_KEY"),
            Protocol::Responses | Protocol::Chat => None,
        };
        let fallback = fallback.filter(|name| variable(name).is_some());
        let key_variable = fallback.or(key_variable);
        let lines = variable(ANTHROPIC_HEADERS).filter(|_| protocol == Protocol::Anthropic);
        let mut headers =
            headers::parse(&lines.unwrap_or_default()).ok_or_else(|| ModelError::InvalidVariable {
                variable: ANTHROPIC_HEADERS.to_owned(),
                expected: "write one header on each line, as `name: value`",
            });
        if let Ok(headers) = &mut headers {
            for (name, value) in &table.headers {
                headers::insert(headers, name, value.reveal()).ok_or_else(|| {
                    StartError::Header {
                        provider: protocol.prefix(),
                        name: name.clone(),
                    }
                })?;
            }
        }
        Ok(Self {
            headers,
            has_fallback_key: fallback.is_some(),
            protocol,
            base_url,
            has_custom_url: table.base_url.is_some() || url_from_environment.is_some(),
            key: key_variable.and_then(variable).map(SecretText::from),
            key_variable: key_variable
                .unwrap_or("the variable named by `key-env` in [models.chat]")
                .to_owned(),
            default_model: table
                .default_model
                .clone()
                .or(defaults.model.map(str::to_owned)),
        })
    }

    /// Whether the provider can be called. Local servers need no key.
    pub fn is_configured(&self) -> bool {
        self.key.is_some() || (self.protocol == Protocol::Chat && self.has_custom_url)
    }

    pub fn has_key(&self) -> bool {
        self.key.is_some()
    }

    pub fn base_url(&self) -> Result<&Url, ModelError> {
        self.base_url.as_ref().map_err(Clone::clone)
    }

    /// The operator's headers, which replace the protocol's own.
    pub fn headers(&self) -> Result<&HeaderMap, ModelError> {
        self.headers.as_ref().map_err(Clone::clone)
    }

    /// The header that carries the key, if there is a key.
    pub fn key_header(&self) -> Result<Option<(&'static str, HeaderValue)>, ModelError> {
        let Some(key) = &self.key else {
            return Ok(None);
        };
        let (name, scheme) = match self.protocol {
            Protocol::Gemini => ("x-goog-api-key", ""),
            Protocol::Anthropic | Protocol::Responses | Protocol::Chat => {
                ("authorization", "Bearer ")
            }
        };
        let mut value =
            HeaderValue::try_from(format!("{scheme}{}", key.reveal())).map_err(|_| {
                ModelError::InvalidVariable {
                    variable: self.key_variable.clone(),
                    expected: "a key must not contain line breaks or control characters",
                }
            })?;
        value.set_sensitive(true);
        Ok(Some((name, value)))
    }

    /// Removes the key and header values from a provider's message, because some servers quote a key that they refuse.
    pub fn redact(&self, message: &str) -> String {
        // Local servers are often given a placeholder such as `x`, which would match ordinary text.
        const KEY_BYTES_MIN: usize = 8;
        let values = self.headers.iter().flat_map(HeaderMap::values);
        let values = values.filter_map(|value| value.to_str().ok());
        let values = values.map(|value| (value.trim_start_matches("Bearer "), "(header)"));
        let key = self.key.iter().map(|key| (key.reveal(), "(key)"));
        key.chain(values)
            .filter(|(secret, _)| secret.len() >= KEY_BYTES_MIN)
            .fold(message.to_owned(), |message, (secret, label)| {
                message.replace(secret, label)
            })
    }
}

fn parse_url(text: &str) -> Option<Url> {
    Url::parse(text).ok().filter(|url| {
        matches!(url.scheme(), "http" | "https")
            && url.username().is_empty()
            && url.password().is_none()
    })
}
