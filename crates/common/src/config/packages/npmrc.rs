//! Parses the registries and credentials in an `.npmrc` file. Of the other keys, it refuses those that would change
//! which versions are chosen, and warns about those that configure connections.

use std::collections::BTreeMap;
use std::path::Path;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use percent_encoding::percent_decode_str;
use url::{Position, Url};
use zeroize::Zeroizing;

use crate::config::{PackagesError, SecretText};
use crate::util::text;

/// Looks up an environment variable.
pub(in crate::config) type Variables<'a> = &'a dyn Fn(&str) -> Option<String>;

/// The keys of a credential. npm requires them to name their registry.
const CREDENTIAL_KEYS: [&str; 4] = ["_authToken", "_auth", "username", "_password"];

/// The keys that make npm choose other versions than the newest.
const CHOICE_KEYS: [&str; 4] = ["before", "min-release-age", "minimum-release-age", "tag"];
/// The keys that configure npm's connections, and what does that for the node.
const CONNECTION_KEYS: [(&[&str], &str); 3] = [
    (
        &["proxy", "https-proxy", "noproxy"],
        "set HTTPS_PROXY and NO_PROXY instead",
    ),
    (
        &["ca", "ca[]", "cafile", "strict-ssl"],
        "certificates are always verified, so name a private CA with --net-ca",
    ),
    (
        &["cert", "key", "certfile", "keyfile"],
        "client certificates are not supported, so use a token",
    ),
];

/// The parsed contents of an `.npmrc` file.
#[derive(Debug, Default)]
pub(in crate::config) struct Npmrc {
    pub registry: Option<Url>,
    pub scopes: BTreeMap<String, Url>,
    pub credentials: Vec<Credential>,
    /// Registry lines that use an unset variable, by scope. The empty scope is the main registry.
    pub unresolved: BTreeMap<String, UnsetVariable>,
    /// Lines that are ignored, each with the reason and the remedy.
    pub warnings: Vec<String>,
}

/// A reference to an environment variable that is not set.
#[derive(Clone, Debug)]
pub(in crate::config) struct UnsetVariable {
    pub line: usize,
    pub name: String,
}

/// A credential for all URLs under a prefix.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Credential {
    /// The URL prefix, in the form `//host:port/path/`.
    pub place: String,
    /// The value of the `Authorization` header.
    pub authorization: SecretText,
}

impl Credential {
    fn new(place: &str, authorization: String) -> Result<Self, PackagesError> {
        let place = format!("{}/", place.trim_end_matches('/'));
        if !authorization
            .bytes()
            .all(|byte| (b' '..=b'~').contains(&byte))
        {
            return Err(PackagesError::Credential { place });
        }
        Ok(Self {
            place,
            authorization: authorization.into(),
        })
    }

    /// Whether `url` is under this credential's prefix.
    pub fn covers(&self, url: &Url) -> bool {
        let place = url.join(&self.place);
        place.is_ok_and(|place| {
            place.origin() == url.origin() && url.path().starts_with(place.path())
        })
    }
}

impl Npmrc {
    pub fn read(path: &Path, variables: Variables<'_>) -> Result<Self, PackagesError> {
        let text = text::read_file(path);
        let text = text
            .map(Zeroizing::new)
            .map_err(|source| PackagesError::Read {
                path: path.to_owned(),
                source,
            })?;
        Self::parse(&text, variables)
    }

    fn parse(text: &str, variables: Variables<'_>) -> Result<Self, PackagesError> {
        let mut npmrc = Self::default();
        let mut registries = BTreeMap::<String, BTreeMap<String, SecretText>>::new();
        for (line, content) in (1..).zip(text.lines()) {
            let Some((key, value)) = content.split_once('=') else {
                continue;
            };
            let key = unquoted(key);
            if key.is_empty() {
                continue;
            }
            let expanded = expand_variables(key, line, variables);
            let key = expanded.as_deref().unwrap_or(key);
            let (of, key) = key.rsplit_once(':').unwrap_or(("", key));
            let is_registry = key == "registry" && (of.is_empty() || of.starts_with(['@', '$']));
            if let Some(key) = CHOICE_KEYS.into_iter().find(|known| *known == key)
                && !matches!(unquoted(value), "" | "0" | "null" | "latest")
            {
                return Err(PackagesError::Choice { line, key });
            }
            if let Some((_, remedy)) = CONNECTION_KEYS.iter().find(|(keys, _)| keys.contains(&key))
                && !matches!(unquoted(value), "" | "null" | "true")
            {
                npmrc.warnings.push(format!(
                    "`{key}` in line {line} of --npmrc has no effect: {remedy}"
                ));
            }
            if !is_registry && !CREDENTIAL_KEYS.contains(&key) {
                continue;
            }
            let value = expanded
                .clone()
                .and_then(|_| expand_variables(unquoted(value), line, variables));
            match value {
                Ok(value) if is_registry => {
                    let url = npmrc.parse_registry_url(&format!("line {line} of --npmrc"), &value)?;
                    npmrc.unresolved.remove(of);
                    match of {
                        "" => npmrc.registry.replace(url),
                        scope => npmrc.scopes.insert(scope.to_owned(), url),
                    };
                }
                Ok(value) if of.starts_with("//") => {
                    let fields = registries.entry(of.to_owned()).or_default();
                    fields.insert(key.to_owned(), value.into());
                }
                Ok(_) => npmrc.warnings.push(format!(
                    "line {line} of --npmrc is ignored: `{key}` must name its registry, as in //HOST/PATH/:{key}=…"
                )),
                // As in npm, this matters only when the registry is used.
                Err(unset) => {
                    npmrc.warnings.push(format!(
                        "line {line} of --npmrc is ignored: the environment variable {} is not set",
                        unset.name
                    ));
                    if is_registry {
                        npmrc.scopes.remove(of);
                        npmrc.unresolved.insert(of.to_owned(), unset);
                    }
                }
            }
        }
        for (place, fields) in registries {
            let field = |name: &str| {
                fields
                    .get(name)
                    .map(SecretText::reveal)
                    .filter(|it| !it.is_empty())
            };
            let authorization = if let Some(token) = field("_authToken") {
                format!("Bearer {token}")
            } else if let Some(both) = field("_auth") {
                format!("Basic {both}")
            } else if let Some((user, password)) = field("username").zip(field("_password")) {
                let Ok(password) = BASE64_STANDARD.decode(password) else {
                    return Err(PackagesError::Credential { place });
                };
                basic(user.as_bytes(), &password)
            } else {
                continue;
            };
            npmrc
                .credentials
                .push(Credential::new(&place, authorization)?);
        }
        Ok(npmrc)
    }

    /// Parses a registry URL. A user name and password in the URL are removed and stored as a credential.
    pub fn parse_registry_url(&mut self, place: &str, text: &str) -> Result<Url, PackagesError> {
        let wrong = || PackagesError::Registry {
            place: place.to_owned(),
        };
        let given = Url::parse(text).map_err(|_| wrong())?;
        if !matches!(given.scheme(), "http" | "https") || !given[Position::AfterPath..].is_empty() {
            return Err(wrong());
        }
        let bare = format!("//{}/", given[Position::BeforeHost..].trim_end_matches('/'));
        if !given.username().is_empty() || given.password().is_some() {
            let [user, password] = [given.username(), given.password().unwrap_or_default()]
                .map(|part| percent_decode_str(part).collect::<Vec<u8>>());
            self.credentials
                .push(Credential::new(&bare, basic(&user, &password))?);
        }
        Url::parse(&format!("{}:{bare}", given.scheme())).map_err(|_| wrong())
    }
}

fn basic(user: &[u8], password: &[u8]) -> String {
    format!(
        "Basic {}",
        BASE64_STANDARD.encode([user, password].join(&b':'))
    )
}

/// Strips the quotes or the trailing comment from a value.
fn unquoted(value: &str) -> &str {
    let value = value.trim();
    let within = |quote| Some(value.strip_prefix(quote)?.split_once(quote)?.0);
    let quoted = ['"', '\''].into_iter().find_map(within);
    quoted.unwrap_or_else(|| value.split([';', '#']).next().unwrap_or_default().trim())
}

/// Expands `${NAME}` and `${NAME?}`. The second form expands to nothing if the variable is unset.
fn expand_variables(
    mut text: &str,
    line: usize,
    variables: Variables<'_>,
) -> Result<String, UnsetVariable> {
    let mut filled = String::new();
    while let Some((before, rest)) = text.split_once("${")
        && let Some((name, after)) = rest.split_once('}')
    {
        filled += before;
        filled += &match name.strip_suffix('?') {
            Some(name) => variables(name).unwrap_or_default(),
            None => variables(name).ok_or_else(|| UnsetVariable {
                line,
                name: name.to_owned(),
            })?,
        };
        text = after;
    }
    Ok(filled + text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Npmrc, PackagesError> {
        Npmrc::parse(text, &|name| match name {
            "TOKEN" => Some("t0".to_owned()),
            "HOST" => Some("//a.example:8443".to_owned()),
            "SCOPE" => Some("@a".to_owned()),
            _ => None,
        })
    }

    #[test]
    fn variables_are_expanded_in_keys() {
        let npmrc = parse("${SCOPE}:registry=https:${HOST}/npm/\n${HOST}/npm/:_authToken=${TOKEN}")
            .unwrap();
        let [credential] = &npmrc.credentials[..] else {
            panic!("{npmrc:?}");
        };
        assert!(credential.covers(&npmrc.scopes["@a"]));
        assert_eq!(credential.authorization.reveal(), "Bearer t0");
    }

    #[test]
    fn unusable_credentials_are_ignored_with_a_warning() {
        for (text, expected) in [
            ("//a.example/:_authToken=hush${UNSET}", "variable UNSET"),
            ("${UNSET}/:_authToken=hush", "variable UNSET"),
            ("_auth=hush", "//HOST/PATH/:_auth="),
        ] {
            let npmrc = parse(text).unwrap();
            let warnings = npmrc.warnings.concat();
            assert!(
                warnings.contains(expected) && !warnings.contains("hush"),
                "{warnings}"
            );
            assert_eq!(npmrc.credentials, []);
        }
        let unrelated =
            parse("; _auth=x\n#//a.example/:_auth=${UNSET}\n//a.example/:email=${UNSET}");
        assert_eq!(unrelated.unwrap().warnings, [""; 0]);
    }

    #[test]
    fn settings_that_the_node_cannot_apply_are_reported() {
        let refused = parse("fund=false\nmin-release-age = 7").unwrap_err();
        assert!(matches!(refused, PackagesError::Choice { line: 2, .. }));
        let npmrc = parse("tag=latest\n; before=2020\nstrict-ssl=true\ncafile=/ca.pem").unwrap();
        let [warning] = &npmrc.warnings[..] else {
            panic!("{npmrc:?}");
        };
        assert!(warning.contains("--net-ca"), "{warning}");
    }

    #[test]
    fn registries_and_each_kind_of_credential_are_read() {
        let npmrc = parse(
            "registry = https://u:p%40@a.example/npm ; ours\n# registry=x\n;@b:registry=x\ncache=${UNSET}\n\
             @b:registry=\"https://b.example:8443\"\n//b.example:8443/:_authToken=${TOKEN}${UNSET?}\n\
             //c.example/:_auth=dTpw\n//d.example/x:username=u\n//d.example/x:_password=cA==",
        )
        .unwrap();
        assert_eq!(npmrc.registry.unwrap().as_str(), "https://a.example/npm/");
        assert_eq!(npmrc.scopes["@b"].as_str(), "https://b.example:8443/");
        let expected = npmrc
            .credentials
            .iter()
            .map(|it| (it.place.as_str(), it.authorization.reveal()));
        assert_eq!(
            expected.collect::<Vec<_>>(),
            [
                ("//a.example/npm/", "Basic dTpwQA=="),
                ("//b.example:8443/", "Bearer t0"),
                ("//c.example/", "Basic dTpw"),
                ("//d.example/x/", "Basic dTpw"),
            ]
        );
    }

    #[test]
    fn credential_matches_only_its_host_port_and_path() {
        let credential = Credential::new("//a.example/npm", String::new()).unwrap();
        let covers = |url| credential.covers(&Url::parse(url).unwrap());
        assert!(covers("https://A.example:443/npm/x"));
        assert!(!covers("https://a.example/npm2/x"));
        assert!(!covers("https://a.example:444/npm/x"));
        assert!(!covers("https://a.example.b.example/npm/x"));
    }

    #[test]
    fn errors_omit_secret_values() {
        for (text, expected) in [
            ("\nregistry=ftp://u:hush@a.example", "line 2 of --npmrc"),
            ("//a.example/:_authToken=hush\u{e4}", "cannot be sent"),
        ] {
            let error = parse(text).unwrap_err().to_string();
            assert!(
                error.contains(expected) && !error.contains("hush"),
                "{error}"
            );
        }
    }
}
