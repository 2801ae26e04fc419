//! Decides whether a request needs a person's approval.
//!
//! An allow rule must match no more than the operator meant, so it compares strictly. An approval rule must match no
//! less, because another rule may allow whatever it misses. It therefore matches every spelling that a server might
//! treat as the same request.

use axum::http::HeaderMap;
use axum::http::header::HOST;
use common::config::{HostEntry, NetRule};
use percent_encoding::percent_decode_str;
use url::Url;

use super::Destination;
use super::path::{DECODE_PASSES_MAX, may_traverse};
use super::permit::AllowedAddresses;

/// Headers with which common web frameworks let a client replace the method.
const METHOD_HEADERS: [&str; 3] = [
    "x-http-method-override",
    "x-http-method",
    "x-method-override",
];

/// The network rules that have `approve = true`.
#[derive(Debug)]
pub(super) struct ApprovalRules(Vec<NetRule>);

impl ApprovalRules {
    pub fn new(rules: &[NetRule]) -> Self {
        Self(rules.iter().filter(|it| it.approve).cloned().collect())
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether any rule lists the host, whatever its ports, methods and paths.
    pub fn list_host(&self, to: &Destination) -> bool {
        let mut entries = self.0.iter().flat_map(|rule| &rule.hosts);
        entries.any(|entry| has_host(entry, to))
    }

    pub fn match_request(
        &self,
        to: &Destination,
        method: &str,
        path: &str,
        headers: &HeaderMap,
    ) -> bool {
        let values = |name| {
            let all = headers.get_all(name).into_iter();
            all.filter_map(|value| value.to_str().ok())
        };
        // A server that is reached under one name may serve the host that the header names.
        let named = values(HOST.as_str()).filter_map(|host| {
            let url = Url::parse(&format!("http://{host}")).ok()?;
            Destination::of(&url)
        });
        let hosts: Vec<_> = named.chain([to.clone()]).collect();
        let overrides = METHOD_HEADERS.into_iter().flat_map(values);
        let methods: Vec<_> = overrides.chain([method]).collect();
        let has_method = |listed: &String| methods.iter().any(|it| it.eq_ignore_ascii_case(listed));
        let has_destination = |entry: &HostEntry| {
            entry.port.is_none_or(|port| port == to.port)
                && hosts.iter().any(|host| has_host(entry, host))
        };
        self.0.iter().any(|rule| {
            rule.hosts.iter().any(has_destination)
                && (rule.methods.is_empty() || rule.methods.iter().any(has_method))
                && (rule.paths.is_empty() || rule.paths.iter().any(|it| may_cover(it, path)))
        })
    }
}

fn has_host(entry: &HostEntry, to: &Destination) -> bool {
    AllowedAddresses::default().add(to, &entry.hosts, false)
}

/// Whether some server could route `path` to `prefix` or below it.
fn may_cover(prefix: &str, path: &str) -> bool {
    let (prefix, segments) = (segments(prefix), segments(path));
    // Some frameworks read `/refunds.json` as `/refunds` with a format.
    let is_same = |(listed, segment): (&String, &String)| {
        let rest = segment.strip_prefix(listed.as_str());
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    };
    may_traverse(path)
        || (prefix.len() <= segments.len() && prefix.iter().zip(&segments).all(is_same))
}

/// Splits a path like the most lenient server: fully decoded, in lower case, without parameters and empty segments.
fn segments(path: &str) -> Vec<String> {
    let decode = |path: String, _| percent_decode_str(&path).decode_utf8_lossy().into_owned();
    let decoded = (0..DECODE_PASSES_MAX).fold(path.to_owned(), decode);
    decoded
        .split(['/', '\\'])
        .map(|segment| segment.split(';').next().unwrap_or_default().trim())
        .filter(|segment| !segment.is_empty())
        .map(str::to_lowercase)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn needs_approval(method: &str, url: &str, header: Option<(&'static str, &str)>) -> bool {
        let rules = ApprovalRules::new(&[
            NetRule::of("public".parse().unwrap()),
            NetRule {
                methods: vec!["DELETE".to_owned()],
                paths: vec!["/v1/refunds".to_owned()],
                approve: true,
                ..NetRule::of("pay.example:443".parse().unwrap())
            },
        ]);
        let url = Url::parse(url).unwrap();
        let mut headers = HeaderMap::new();
        if let Some((name, value)) = header {
            headers.insert(name, value.parse().unwrap());
        }
        rules.match_request(
            &Destination::of(&url).unwrap(),
            method,
            url.path(),
            &headers,
        )
    }

    #[test]
    fn matches_every_spelling_of_a_path() {
        for (path, expected) in [
            ("/v1/refunds", true),
            ("/v1/refunds/7", true),
            ("/v1/refunds.json", true),
            ("//v1//refunds/", true),
            ("/V1/Refunds", true),
            ("/v1/%72efunds", true),
            ("/v1/%2572efunds", true),
            ("/v1%2Frefunds", true),
            ("/v1;a=b/refunds;c", true),
            ("/other/..%2Fv1/refunds", true),
            ("/v1/refunds-report", false),
            ("/v1", false),
            ("/v2/refunds", false),
        ] {
            let url = format!("https://pay.example{path}");
            assert_eq!(needs_approval("DELETE", &url, None), expected, "{path}");
        }
    }

    #[test]
    fn matches_methods_and_hosts_that_headers_replace() {
        let (pay, other) = (
            "https://PAY.example./v1/refunds",
            "https://cdn.example/v1/refunds",
        );
        assert!(needs_approval("delete", pay, None));
        assert!(!needs_approval("POST", pay, None));
        assert!(needs_approval(
            "POST",
            pay,
            Some(("x-http-method-override", "DELETE"))
        ));
        assert!(!needs_approval("DELETE", other, None));
        assert!(needs_approval(
            "DELETE",
            other,
            Some(("host", "pay.example"))
        ));
        assert!(!needs_approval(
            "DELETE",
            "https://pay.example:8443/v1/refunds",
            None
        ));
    }
}
