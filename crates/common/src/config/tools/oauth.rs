//! The `oauth` table of an HTTP server. The aliases are the spellings of other MCP clients.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Map, Value};

use super::error::ServerProblem;
use super::http_url;
use super::server_table::invalid;
use super::spelling::resembles;
use super::variables::{Template, Variables};
use crate::config::SecretText;
use crate::config::sources::unknown_key;
use crate::util::lenient::Lenient;

/// Parameters of the authorization request on which the code exchange depends.
const RESERVED_PARAMETERS: [&str; 8] = [
    "client_id",
    "code_challenge",
    "code_challenge_method",
    "redirect_uri",
    "resource",
    "response_type",
    "scope",
    "state",
];

/// How the node obtains OAuth tokens for a server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OAuthSettings {
    /// The grant type.
    pub grant: OAuthGrant,
    /// The id of a client that is registered with the provider.
    pub client_id: Option<String>,
    /// That client's secret.
    pub client_secret: Option<Template>,
    /// Whether the secret is sent in the form instead of a header. `None` follows the provider's metadata.
    pub secret_in_body: Option<bool>,
    /// That client's private key, as PEM.
    pub private_key: Option<Template>,
    /// The algorithm of `private_key`.
    pub signing_algorithm: SigningAlgorithm,
    /// The URL of a client ID metadata document.
    pub client_metadata_url: Option<String>,
    /// The only authorization server to accept.
    pub issuer: Option<String>,
    /// The scopes to request. If empty, the server chooses them.
    pub scopes: Vec<String>,
    /// A fixed address for the browser's callback.
    pub redirect_uri: Option<String>,
    /// Additional query parameters of the login page. An empty value omits a default parameter.
    pub authorization_parameters: BTreeMap<String, String>,
}

/// An OAuth grant type.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OAuthGrant {
    /// An operator logs in with a browser.
    #[default]
    #[serde(alias = "authorization_code")]
    AuthorizationCode,
    /// The node authenticates as a client, without a user.
    #[serde(alias = "client_credentials")]
    ClientCredentials,
}

/// The algorithm that signs a client's assertion.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum SigningAlgorithm {
    /// RSA with SHA-256.
    #[default]
    Rs256,
    /// RSA with SHA-384.
    Rs384,
    /// RSA with SHA-512.
    Rs512,
    /// ECDSA with P-256.
    Es256,
    /// ECDSA with P-384.
    Es384,
}

#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct OAuthTable {
    /// Whether the server may use OAuth. Default: true.
    enabled: Option<bool>,
    /// `authorization-code`, for which an operator logs in, or `client-credentials`. Default: `authorization-code`.
    #[schemars(with = "Option<String>")]
    grant: Option<OAuthGrant>,
    /// The id of a client that you have registered with the provider. Default: the node registers a client.
    #[serde(alias = "clientId", alias = "client_id")]
    client_id: Option<String>,
    /// That client's secret.
    #[serde(alias = "clientSecret", alias = "client_secret")]
    client_secret: Option<SecretText>,
    /// Whether to send the secret in the form, or with HTTP Basic. Default: true if the provider lists `client_secret_post`.
    secret_in_body: Option<bool>,
    /// That client's private key as PEM, instead of a secret. Only for `client-credentials`.
    private_key: Option<SecretText>,
    /// `RS256`, `RS384`, `RS512`, `ES256` or `ES384`, for `private-key`. Default: `RS256`.
    #[schemars(with = "Option<String>")]
    signing_algorithm: Option<SigningAlgorithm>,
    /// The HTTPS URL of your client ID metadata document, for providers that accept one.
    client_metadata_url: Option<String>,
    /// The only authorization server to accept, as its metadata spells it. Required with `client-secret` or `private-key`. Default: the one that the server names.
    issuer: Option<String>,
    /// The scopes to request. Default: those that the server names.
    #[serde(alias = "scope")]
    scopes: Vec<String>,
    /// The address to which the browser returns after a login. Default: a free port of 127.0.0.1.
    #[serde(alias = "redirectUri", alias = "redirect_uri")]
    redirect_uri: Option<String>,
    /// Short for the `redirect-uri` `http://localhost:PORT/callback`.
    #[serde(alias = "callbackPort", alias = "callback_port")]
    callback_port: Option<u16>,
    /// Additional query parameters of the login page, such as `audience`. An empty value omits `prompt` or `access_type`.
    #[serde(alias = "authorizationParameters", alias = "authorization_parameters")]
    authorization_parameters: BTreeMap<String, String>,
}

impl OAuthTable {
    /// Reads a boolean or a table. An unknown key only causes a warning, because other clients have further keys.
    pub fn parse(value: &Value, warnings: &mut Vec<String>) -> Result<Self, ServerProblem> {
        if let Some(enabled) = value.as_bool() {
            return Ok(Self {
                enabled: Some(enabled),
                ..Self::default()
            });
        }
        let fields = value
            .as_object()
            .ok_or_else(|| invalid("oauth", "expected a table or false"))?;
        let mut table = Self::default();
        let mut known = Map::new();
        for (key, value) in fields {
            let value = match value.as_str() {
                Some(text) if key.starts_with("scope") => {
                    text.split_whitespace().collect::<Value>()
                }
                _ => value.clone(),
            };
            known.insert(key.clone(), value);
            let converted = Lenient::<Self>::deserialize(Value::Object(known.clone()));
            match converted.map_err(|error| error.to_string()) {
                Ok(Lenient(converted)) => table = converted,
                Err(message) if unknown_key::key_and_advice(&message).is_some() => {
                    if resembles(key, "issuer") {
                        return Err(ServerProblem::IgnoredRestriction {
                            key: format!("oauth.{key}"),
                            remedy: "use `issuer` instead".to_owned(),
                        });
                    }
                    warnings.push(format!("ignoring the unsupported key {key:?} of `oauth`"));
                    known.remove(key);
                }
                Err(message) => {
                    return Err(invalid(
                        &format!("oauth.{key}"),
                        super::entry::expectation(&message),
                    ));
                }
            }
        }
        Ok(table)
    }

    /// Returns `None` if OAuth is disabled.
    pub fn validate(
        self,
        variables: &Variables<'_>,
    ) -> Result<Option<OAuthSettings>, ServerProblem> {
        if self.enabled == Some(false) {
            return Ok(None);
        }
        let plain = |key: &'static str, text: Option<String>| {
            text.map(|text| variables.expand_plain(key, &text))
                .transpose()
        };
        let secret =
            |text: Option<SecretText>| text.map(|text| variables.expand(text.reveal())).transpose();
        let url = |key: &'static str, text: Option<String>| match plain(key, text)? {
            Some(text) if http_url(&text).is_none() => {
                Err(invalid(key, "expected an http:// or https:// URL"))
            }
            text => Ok(text),
        };
        let callback = self
            .callback_port
            .filter(|port| *port != 0)
            .map(|port| format!("http://localhost:{port}/callback"));
        let mut authorization_parameters = self.authorization_parameters;
        for (name, value) in &mut authorization_parameters {
            let key = "oauth.authorization-parameters";
            if RESERVED_PARAMETERS.contains(&name.as_str()) {
                return Err(invalid(
                    key,
                    format!("remove `{name}`, which the node sets"),
                ));
            }
            *value = variables.expand_plain(key, value)?;
        }
        let settings = OAuthSettings {
            grant: self.grant.unwrap_or_default(),
            client_id: plain("oauth.client-id", self.client_id)?,
            client_secret: secret(self.client_secret)?,
            secret_in_body: self.secret_in_body,
            private_key: secret(self.private_key)?,
            signing_algorithm: self.signing_algorithm.unwrap_or_default(),
            client_metadata_url: url("oauth.client-metadata-url", self.client_metadata_url)?,
            issuer: url("oauth.issuer", self.issuer)?,
            scopes: self.scopes,
            redirect_uri: url("oauth.redirect-uri", self.redirect_uri.or(callback))?,
            authorization_parameters,
        };
        let has_secret = settings.client_secret.is_some();
        let has_key = settings.private_key.is_some();
        let problem = match settings.grant {
            OAuthGrant::ClientCredentials if has_secret == has_key => {
                "this grant needs either `client-secret` or `private-key`"
            }
            OAuthGrant::AuthorizationCode if has_key => {
                "`private-key` needs the `grant` \"client-credentials\""
            }
            _ if (has_secret || has_key) && settings.client_id.is_none() => {
                "`client-id` is missing"
            }
            _ if (has_secret || has_key) && settings.issuer.is_none() => {
                "set `issuer` to the URL of the provider at which the client is registered, so that the MCP server \
                 cannot choose who gets the client's credentials"
            }
            _ => return Ok(Some(settings)),
        };
        Err(invalid("oauth", problem))
    }
}
