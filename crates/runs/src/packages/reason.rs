//! Extracts the reason that a registry or a package firewall gives for blocking a package.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use common::config::Credential;
use egress::net::Refusal;
use serde_json::Value;
use url::Url;

const REASON_CHARS_MAX: usize = 300;
/// A segment of a registry's path that is at least this long may be an access key.
const KEY_BYTES_MIN: usize = 12;
/// Where registries put the message in a JSON error body.
const JSON_POINTERS: [&str; 5] = [
    "/error",
    "/message",
    "/detail",
    "/reason",
    "/errors/0/message",
];

/// One line of text that is safe to show to code: secrets that the registry echoes are removed.
pub fn extract(
    refusal: &Refusal,
    registry: &Url,
    credential: Option<&Credential>,
) -> Option<String> {
    let mut reason = from_body(&refusal.body).or_else(|| refusal.notice.clone())?;
    let keys = registry
        .path()
        .split('/')
        .filter(|it| it.len() >= KEY_BYTES_MIN);
    for secret in keys
        .map(str::to_owned)
        .chain(credential.into_iter().flat_map(secrets))
    {
        if !secret.is_empty() {
            reason = reason.replace(&secret, "[redacted]");
        }
    }
    let line = reason.split_whitespace().collect::<Vec<_>>().join(" ");
    Some(line.chars().take(REASON_CHARS_MAX).collect())
}

fn from_body(body: &[u8]) -> Option<String> {
    let text = std::str::from_utf8(body).ok()?.trim();
    match serde_json::from_str::<Value>(text) {
        Ok(json) => JSON_POINTERS
            .iter()
            .find_map(|it| json.pointer(it)?.as_str())
            .map(str::to_owned),
        // An HTML page is of no use in an error message.
        Err(_) => (!text.is_empty() && !text.starts_with(['<', '{'])).then(|| text.to_owned()),
    }
}

/// The token as it is sent, and the password inside a Basic credential.
fn secrets(credential: &Credential) -> Vec<String> {
    let header = credential.authorization.reveal();
    let token = header.split_once(' ').map_or(header, |(_, token)| token);
    let password = || {
        let decoded = BASE64_STANDARD
            .decode(header.strip_prefix("Basic ")?)
            .ok()?;
        Some(
            String::from_utf8(decoded)
                .ok()?
                .split_once(':')?
                .1
                .to_owned(),
        )
    };
    [token.to_owned()].into_iter().chain(password()).collect()
}

#[cfg(test)]
mod tests {
    use axum::http::StatusCode;

    use super::*;

    #[test]
    fn the_reason_is_one_line_without_secrets() {
        let registry = Url::parse("https://a.example/npm/0123456789abcdef/").unwrap();
        let credential = Credential {
            place: "//a.example/".to_owned(),
            authorization: "Basic dTpodXNo".to_owned().into(),
        };
        for (body, expected) in [
            (r#"{"error": "quarantined"}"#, "quarantined"),
            (r#"{"errors": [{"message": "by\n policy"}]}"#, "by policy"),
            ("<html>Forbidden</html>", "the notice"),
            ("", "the notice"),
            (
                "dTpodXNo u:hush /npm/0123456789abcdef/a",
                "[redacted] u:[redacted] /npm/[redacted]/a",
            ),
        ] {
            let refusal = Refusal {
                status: StatusCode::FORBIDDEN,
                retry_after: None,
                notice: Some("the notice".to_owned()),
                body: body.into(),
            };
            let reason = extract(&refusal, &registry, Some(&credential));
            assert_eq!(reason.as_deref(), Some(expected));
        }
    }
}
