//! Tests of substitution and redaction, without a network: requests contain the values, and responses do not.

use axum::http::header::{AUTHORIZATION, CONTENT_TYPE, COOKIE};
use axum::http::{HeaderName, HeaderValue};
use common::config::{HostEntry, NetConfig, NetRule, SecretLocation, SecretSource};

use super::*;
use crate::FailureCode;
use crate::policy::Policy;

const TOKEN: &str = "mcpv8_TOKEN_1e69fa7720ba1663";
const VALUE: &str = "ghp_\"0123456789&abcdef";

/// A secret with an inline value.
pub fn secret(name: &str, value: &str, hosts: &[&str]) -> SecretConfig {
    SecretConfig {
        name: name.to_owned(),
        source: SecretSource::Value(value.to_owned().into()),
        hosts: hosts.iter().map(|it| it.parse().expect(it)).collect(),
        places: Vec::new(),
        aws4_key_id: None,
        is_hmac_key: false,
        is_login: false,
    }
}

fn everywhere(secret: SecretConfig) -> SecretConfig {
    let places = vec![
        SecretLocation::Query,
        SecretLocation::Path,
        SecretLocation::Body,
    ];
    SecretConfig { places, ..secret }
}

fn secrets(secrets: &[SecretConfig]) -> Secrets {
    Secrets::new(secrets).expect("all have values")
}

/// A request with a permit, whatever its destination.
struct Request {
    method: &'static str,
    url: Url,
    to: Destination,
    permit: Permit,
    headers: HeaderMap,
}

impl Request {
    fn new(method: &'static str, url: &str, headers: &[(&str, &str)]) -> Self {
        let entry = |text: &str| NetRule::of(text.parse::<HostEntry>().expect(text));
        let rules = ["public", "127.0.0.0/8", "localhost"].map(entry).to_vec();
        let policy = Policy::new(&NetConfig {
            rules,
            ..NetConfig::default()
        });
        let url = Url::parse(url).expect(url);
        let to = Destination::of(&url).expect("a host");
        let headers = headers.iter().map(|(name, value)| {
            let name = name.parse::<HeaderName>().expect("a name");
            (name, HeaderValue::from_str(value).expect("a value"))
        });
        Self {
            method,
            permit: policy
                .permit(&to, method, url.path())
                .expect("a rule allows the request"),
            headers: headers.collect(),
            to,
            url,
        }
    }

    fn fill(&mut self, secrets: &Secrets, body: Option<&[u8]>) -> Result<(), Failure> {
        let (url, headers) = (&mut self.url, &mut self.headers);
        secrets.fill(&self.to, &self.permit, self.method, url, headers, body)
    }

    fn header(&self, name: HeaderName) -> &str {
        self.headers[name].to_str().expect("a text")
    }
}

/// Placeholders must be stable: the worker computes the same ones, and sessions store them.
#[test]
fn a_placeholder_never_changes() {
    assert_eq!(placeholder("TOKEN"), TOKEN);
    assert_eq!(
        secrets(&[secret("TOKEN", VALUE, &["a.test"])]).names(),
        ["TOKEN"]
    );
}

#[test]
fn sends_value_only_to_its_hosts_over_safe_transport() {
    let secrets = secrets(&[secret(
        "TOKEN",
        VALUE,
        &["api.test:443", "*.b.test", "127.0.0.1", "localhost"],
    )]);
    let table = [
        ("https://api.test/x", true),
        ("https://API.test./x", true),
        ("wss://api.test", true),
        ("https://api.test:8443", false),
        ("https://other.test", false),
        ("https://a.b.test", true),
        ("https://b.test", false),
        ("http://a.b.test", false),
        ("http://127.0.0.1:8080", true),
        ("http://[::ffff:127.0.0.1]:8080", true),
        ("http://127.0.0.2:8080", false),
        // A name could resolve to any address.
        ("http://localhost:8080", false),
    ];
    for (url, gets_it) in table {
        let bearer = format!("Bearer {TOKEN}");
        let mut request = Request::new("GET", url, &[("authorization", &bearer)]);
        request.fill(&secrets, Some(b"")).expect("nothing to sign");
        let sent = request.header(AUTHORIZATION);
        assert_eq!(sent == format!("Bearer {VALUE}"), gets_it, "{url}: {sent}");
        assert!(gets_it || sent == bearer, "{url}: {sent}");
    }
}

#[test]
fn encodes_value_for_its_location() {
    let all = secrets(&[
        everywhere(secret("TOKEN", VALUE, &["api.test"])),
        everywhere(secret("HOOK", "T0/B0 x/0123456789abcdef", &["api.test"])),
    ]);
    let hook = placeholder("HOOK");
    let basic = |text: &str| {
        use base64::Engine as _;
        format!("Basic {}", base64::prelude::BASE64_STANDARD.encode(text))
    };
    let (user, cookie) = (
        basic(&format!("me:{TOKEN}")),
        format!("a={TOKEN}; b={hook}; c"),
    );
    let url = format!("https://api.test/services/{hook}?a=1&key={TOKEN}&b=%20");
    let headers = [
        ("authorization", &*user),
        ("cookie", &*cookie),
        ("x-a", "basic !"),
    ];
    let mut request = Request::new("POST", &url, &headers);
    request.fill(&all, Some(b"")).expect("nothing to sign");
    assert_eq!(request.header(AUTHORIZATION), basic(&format!("me:{VALUE}")));
    assert_eq!(
        request.header(COOKIE),
        format!("a={VALUE}; b=T0/B0 x/0123456789abcdef; c")
    );
    assert_eq!(
        request.url.as_str(),
        "https://api.test/services/T0/B0%20x/0123456789abcdef?a=1&key=ghp_%220123456789%26abcdef&b=%20"
    );
    assert!(!format!("{:?}", request.headers).contains("0123456789"));

    let kinds = [
        (
            "application/json; charset=utf-8",
            "ghp_\\\"0123456789&abcdef",
        ),
        (
            "application/x-www-form-urlencoded",
            "ghp_%220123456789%26abcdef",
        ),
        ("text/plain", VALUE),
    ];
    for (kind, expected) in kinds {
        let request = Request::new("POST", "https://api.test", &[(CONTENT_TYPE.as_str(), kind)]);
        let fill = all.fill_body(&request.to, &request.permit, &request.headers);
        let mut fill = fill.expect("the body may contain a secret");
        // Split the body inside the placeholder.
        let first = fill.part(format!("<{}", &TOKEN[..9]).into(), false);
        let last = fill.part(format!("{}>", &TOKEN[9..]).into(), true);
        assert_eq!(
            [first, last].concat(),
            format!("<{expected}>").as_bytes(),
            "{kind}"
        );
        // Each WebSocket message is a separate body.
        assert_eq!(fill.part(TOKEN.into(), true), expected.as_bytes());
    }
}

#[test]
fn keeps_placeholder_in_disallowed_locations() {
    let secrets = secrets(&[secret("TOKEN", VALUE, &["api.test"])]);
    let url = format!("https://api.test/{TOKEN}?{TOKEN}");
    let mut request = Request::new(
        "GET",
        &url,
        &[("x-a", "mcpv8_TOKEN_0000000000000000 mcpv8_")],
    );
    request
        .fill(&secrets, Some(TOKEN.as_bytes()))
        .expect("nothing to sign");
    assert_eq!(request.url.as_str(), url);
    assert_eq!(
        request.headers["x-a"],
        "mcpv8_TOKEN_0000000000000000 mcpv8_"
    );
    assert!(
        secrets
            .fill_body(&request.to, &request.permit, &request.headers)
            .is_none()
    );
    // The warning is logged once per host.
    assert_eq!(
        secrets
            .0
            .told
            .lock()
            .expect("the lock is not poisoned")
            .len(),
        1
    );
}

#[test]
fn rejects_invalid_header_value_without_revealing_it() {
    let secrets = secrets(&[secret("TOKEN", "-----BEGIN\nsecret", &["api.test"])]);
    let mut request = Request::new("GET", "https://api.test", &[("x-key", TOKEN)]);
    let error = request.fill(&secrets, Some(b"")).expect_err("two lines");
    assert_eq!(error.code, FailureCode::InvalidRequest);
    assert!(
        error.message.contains("x-key") && !error.message.contains("BEGIN"),
        "{error}"
    );
}

#[test]
fn redacts_echoed_value() {
    let short = secret("SHORT", "8-bytes!", &["api.test"]);
    let all = secrets(&[secret("TOKEN", VALUE, &["api.test"]), short]);
    let to = |url| Request::new("GET", url, &[]).to;
    assert!(all.redactor(&to("https://other.test")).is_none());
    // The node never sends the value without TLS, but the host may still know it.
    let mut put_back = all
        .redactor(&to("http://api.test"))
        .expect("the host may receive the secret");
    assert_eq!(
        put_back.header(b"8-bytes%21"),
        placeholder("SHORT").as_bytes()
    );
    let location = format!(
        "https://other.test/?key={}&user=admin",
        forms::in_query(VALUE)
    );
    let expected = format!("https://other.test/?key={TOKEN}&user=admin");
    assert_eq!(put_back.header(location.as_bytes()), expected.as_bytes());

    let body = Bytes::from(format!(
        "{{\"you sent\": \"{}\"}}",
        VALUE.replace('"', "\\\"")
    ));
    for cut in 0..body.len() {
        let first = put_back.part(body.slice(..cut), false);
        let last = put_back.part(body.slice(cut..), true);
        let reported = [first, last].concat();
        assert_eq!(
            reported,
            format!("{{\"you sent\": \"{TOKEN}\"}}").as_bytes(),
            "{cut}"
        );
    }
    assert!(!format!("{all:?} {put_back:?}").contains("0123456789"));
}

/// The response to a request that used the old value arrives after the value has changed.
#[test]
fn redacts_previous_value() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("token");
    std::fs::write(&path, "the-first-value-0123").expect("written");
    let source = SecretSource::File(path.clone());
    let all = secrets(&[SecretConfig {
        source,
        ..secret("TOKEN", "", &["api.test"])
    }]);
    let mut request = Request::new("GET", "https://api.test", &[("x-key", TOKEN)]);
    let put_back = all
        .redactor(&request.to)
        .expect("the host may receive the secret");
    request.fill(&all, Some(b"")).expect("nothing to sign");
    assert_eq!(request.headers["x-key"], "the-first-value-0123");
    std::fs::write(&path, "the-second-value-0123").expect("written");
    all.reload();
    let reported = put_back.header(b"the-first-value-0123 the-second-value-0123");
    assert_eq!(reported, format!("{TOKEN} {TOKEN}").as_bytes());
    let mut request = Request::new("GET", "https://api.test", &[("x-key", TOKEN)]);
    request.fill(&all, Some(b"")).expect("nothing to sign");
    assert_eq!(request.headers["x-key"], "the-second-value-0123");
}

mod aws {
    use super::*;

    const ID: &str = "AKIDEXAMPLE";
    const KEY: &str = "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY";

    fn with_key() -> Secrets {
        let hosts = ["*.amazonaws.com"];
        let key = SecretConfig {
            aws4_key_id: Some("AWS_ACCESS_KEY_ID".to_owned()),
            ..secret("AWS_SECRET_ACCESS_KEY", KEY, &hosts)
        };
        secrets(&[
            secret("AWS_ACCESS_KEY_ID", ID, &hosts),
            key,
            secret("AWS_SESSION_TOKEN", "session-token==", &hosts),
        ])
    }

    fn authorization(id: &str, scope: &str, headers: &str) -> String {
        format!(
            "AWS4-HMAC-SHA256 Credential={id}/20150830/us-east-1/{scope}/aws4_request, SignedHeaders={headers}, \
             Signature=0000"
        )
    }

    /// The expected signatures come from AWS's own library, with the same key and time.
    #[test]
    fn signature_matches_aws_sdk() {
        let hello = "2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824";
        let token = placeholder("AWS_SESSION_TOKEN");
        type Row<'a> = (
            &'static str,
            &'a str,
            &'a str,
            &'a str,
            &'a [(&'a str, &'a str)],
            &'a [u8],
            &'a str,
        );
        let table: [Row<'_>; 4] = [
            (
                "GET",
                "https://example.amazonaws.com/",
                "service",
                "host;x-amz-date",
                &[],
                b"",
                "5fa00fa31553b73ebf1942676e86291e8372ff2a2260956d9b8aae1d763fbf31",
            ),
            (
                "POST",
                "https://dynamodb.us-east-1.amazonaws.com/",
                "dynamodb",
                "content-type;host;x-amz-date;x-amz-security-token;x-amz-target",
                &[
                    ("content-type", "application/x-amz-json-1.0"),
                    ("x-amz-target", "DynamoDB_20120810.ListTables"),
                    ("x-amz-security-token", &token),
                ],
                b"{\"Limit\": 1}",
                "cce3225a098b2a881bef4d7863e50af1d75a8d9416e4137db6b4200675190fb0",
            ),
            (
                "GET",
                "https://abc.execute-api.us-east-1.amazonaws.com/a%20b//c%3Ad/?b=2&a=x%2Fy&a=1&c",
                "execute-api",
                "host;x-amz-date;x-odd",
                &[("x-odd", "  a   b ")],
                b"",
                "affa62d5113fad65f1a9e0b058076eb73c3b1e9c9aca69c36b82c36b783f630c",
            ),
            (
                "PUT",
                "https://bucket.s3.amazonaws.com/a%20b//c%3Ad?x-id=PutObject",
                "s3",
                "host;x-amz-content-sha256;x-amz-date",
                &[("x-amz-content-sha256", hello)],
                b"hello",
                "af2a1157eecd9fadd7cfec494d9340e8e0465941c6708874d42e519addb02770",
            ),
        ];
        for (method, url, scope, signed, headers, body, signature) in table {
            for id in [placeholder("AWS_ACCESS_KEY_ID").as_str(), ID] {
                let authorization = authorization(id, scope, signed);
                let ours = [
                    ("authorization", &*authorization),
                    ("x-amz-date", "20150830T123600Z"),
                ];
                let mut request = Request::new(method, url, &[headers, &ours].concat());
                request.fill(&with_key(), Some(body)).expect("signed");
                let sent = request.header(AUTHORIZATION);
                assert!(sent.contains(&format!("Credential={ID}/")), "{sent}");
                assert!(
                    sent.ends_with(&format!("Signature={signature}")),
                    "{url}: {sent}"
                );
            }
        }
    }

    #[test]
    fn re_signs_presigned_url() {
        let (id, token) = (
            placeholder("AWS_ACCESS_KEY_ID"),
            placeholder("AWS_SESSION_TOKEN"),
        );
        let url = |id: &str, token: &str, signature: &str| {
            format!(
                "https://bucket.s3.amazonaws.com/key%2B1?x-id=GetObject&X-Amz-Algorithm=AWS4-HMAC-SHA256&\
                 X-Amz-Credential={id}%2F20150830%2Fus-east-1%2Fs3%2Faws4_request&X-Amz-Date=20150830T123600Z&\
                 X-Amz-Expires=300&X-Amz-SignedHeaders=host&X-Amz-Security-Token={token}&X-Amz-Signature={signature}"
            )
        };
        let mut request = Request::new("GET", &url(&id, &token, "0000"), &[]);
        request.fill(&with_key(), Some(b"")).expect("signed");
        let signature = "d22d8b83b1158a19ef0b9edd1ddddc9f83e879f3daeba805d443d452520dce00";
        assert_eq!(
            request.url.as_str(),
            url(ID, "session-token%3D%3D", signature)
        );
    }

    #[test]
    fn rejects_unsignable_request_with_reason() {
        let id = placeholder("AWS_ACCESS_KEY_ID");
        let good = authorization(&id, "s3", "host;x-amz-date");
        let date = ("x-amz-date", "20150830T123600Z");
        let chunks = ("x-amz-content-sha256", "STREAMING-AWS4-HMAC-SHA256-PAYLOAD");
        let missing = authorization(&id, "s3", "host;x-amz-meta");
        let newer = good.replace("HMAC-SHA256", "ECDSA-P256-SHA256");
        type Row<'a> = (&'a str, &'a [(&'a str, &'a str)], Option<&'a [u8]>, &'a str);
        let table: [Row<'_>; 6] = [
            (&good, &[date, chunks], Some(b""), "signed in chunks"),
            (&good, &[date], None, "is streamed"),
            (&good, &[], Some(b""), "no X-Amz-Date"),
            (&missing, &[date], Some(b""), "the header \"x-amz-meta\""),
            (&newer, &[date], Some(b""), "AWS4-ECDSA-P256-SHA256"),
            ("AWS4-HMAC-SHA256 x", &[date], Some(b""), "no Credential"),
        ];
        for (authorization, headers, body, expected) in table {
            let headers = [headers, &[("authorization", authorization)]].concat();
            let mut request = Request::new("PUT", "https://b.s3.amazonaws.com/k", &headers);
            let error = request.fill(&with_key(), body).expect_err(expected);
            assert!(error.message.contains(expected), "{error}");
            assert!(error.message.contains("AWS_SECRET_ACCESS_KEY"), "{error}");
        }
    }

    #[test]
    fn rejects_presigned_url_in_body() {
        let id = placeholder("AWS_ACCESS_KEY_ID");
        let link =
            format!("{{\"text\": \"https://b.s3.amazonaws.com/k?X-Amz-Credential={id}%2F2015\"}}");
        for (body, is_refused) in [(link, true), (format!("{{\"id\": \"{id}\"}}"), false)] {
            let mut request = Request::new("POST", "https://chat.test", &[]);
            let filled = request.fill(&with_key(), Some(body.as_bytes()));
            assert_eq!(filled.is_err(), is_refused, "{body}: {filled:?}");
        }
    }

    #[test]
    fn signing_key_is_scoped_and_never_sent() {
        let key = placeholder("AWS_SECRET_ACCESS_KEY");
        let others = [
            ("https://example.test", authorization(ID, "s3", "host")),
            (
                "https://b.s3.amazonaws.com",
                authorization("AKIDOTHER", "s3", "host"),
            ),
            ("https://b.s3.amazonaws.com", format!("Bearer {key}")),
        ];
        for (url, authorization) in others {
            let headers = [
                ("authorization", &*authorization),
                ("x-amz-date", "20150830T123600Z"),
            ];
            let mut request = Request::new("GET", url, &headers);
            request
                .fill(&with_key(), Some(b""))
                .expect("the request is left unchanged");
            assert_eq!(request.header(AUTHORIZATION), authorization);
        }
    }
}
