//! Decides whether a request needs a person's approval.
//!
//! An allow rule must match no more than the operator meant, so it compares strictly. An approval rule must match no
//! less, because another rule may allow whatever it misses. It therefore matches every spelling that a server might
//! treat as the same request.

use std::net::IpAddr;

use axum::http::HeaderMap;
use axum::http::header::HOST;
use common::config::{HostEntry, Hosts, NetRule};
use percent_encoding::percent_decode_str;
use url::{Host, Url};

use super::Destination;
use super::address::effective_addresses;
use super::path::{DECODE_PASSES_MAX, may_traverse};
use super::permit::AllowedAddresses;
use super::rules::is_local;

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

    /// The hosts that any rule lists for a port.
    pub fn hosts_on(&self, port: u16) -> Vec<Hosts> {
        hosts_on(self.0.iter(), port)
    }

    /// The hosts on which a request with this port, method and path needs approval.
    pub fn hosts_for(
        &self,
        port: u16,
        method: &str,
        path: &str,
        headers: &HeaderMap,
    ) -> Vec<Hosts> {
        let has_method = |listed: &String| {
            let mut overrides = METHOD_HEADERS
                .into_iter()
                .flat_map(|name| headers.get_all(name));
            method.eq_ignore_ascii_case(listed)
                || overrides.any(|value| value.as_bytes().eq_ignore_ascii_case(listed.as_bytes()))
        };
        let rules = self.0.iter().filter(|rule| {
            (rule.methods.is_empty() || rule.methods.iter().any(has_method))
                && (rule.paths.is_empty()
                    || rule.paths.iter().any(|prefix| may_cover(prefix, path)))
        });
        hosts_on(rules, port)
    }

    pub fn match_request(
        &self,
        to: &Destination,
        method: &str,
        path: &str,
        headers: &HeaderMap,
    ) -> bool {
        // A server that is reached under one name may serve the host that the header names.
        let named = headers.get_all(HOST).into_iter().filter_map(|host| {
            let url = Url::parse(&format!("http://{}", host.to_str().ok()?)).ok()?;
            Destination::of(&url)
        });
        let destinations: Vec<_> = named.chain([to.clone()]).collect();
        let listed = self.hosts_for(to.port, method, path, headers);
        listed
            .iter()
            .any(|hosts| destinations.iter().any(|to| covers(hosts, to)))
    }
}

fn hosts_on<'a>(rules: impl Iterator<Item = &'a NetRule>, port: u16) -> Vec<Hosts> {
    let entries = rules.flat_map(|rule| &rule.hosts);
    let entries = entries.filter(|entry| entry.port.is_none_or(|listed| listed == port));
    entries.map(|entry| entry.hosts.clone()).collect()
}

/// Whether `hosts` includes the destination, as far as that is known without DNS.
pub(crate) fn covers(hosts: &Hosts, to: &Destination) -> bool {
    let is_local_address = |address: IpAddr| address.is_loopback() || address.is_unspecified();
    let is_local_alias = match (hosts, &to.host) {
        (Hosts::Name(listed), Host::Domain(name)) => listed == "localhost" && is_local(name),
        (Hosts::Name(listed) | Hosts::Below(listed), _) => {
            is_local(listed)
                && to.address().is_some_and(|address| {
                    is_local_address(address)
                        || effective_addresses(address)
                            .into_iter()
                            .any(is_local_address)
                })
        }
        (Hosts::Network(network), Host::Domain(name)) => {
            is_local(name) && network.contains(IpAddr::from([127, 0, 0, 1]))
        }
        _ => false,
    };
    is_local_alias || AllowedAddresses::default().add(to, hosts, false)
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
