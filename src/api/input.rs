//! Request parsing shared by all routes: buffered bodies, JSON and query parameters.

use std::borrow::Cow;

use axum::body::Bytes;
use axum::extract::rejection::{BytesRejection, FailedToBufferBody};
use axum::extract::{FromRequest, Query, Request};
use axum::http::uri::PathAndQuery;
use axum::http::{HeaderMap, Uri, header};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use common::caller::{Caller, Owner};
use common::error_code::ErrorCode;
use common::hint::HintName;
use common::offload;
use common::removed::RemovedName;
use common::util::lenient::Lenient;
use common::util::{bounded, json_text, reserved_key, shorten, text};
use percent_encoding::percent_decode_str;
use serde::de::{DeserializeOwned, IgnoredAny};
use service::Services;
use wire::{JsonKind, MalformedName, check_name_lengths, check_names};

use super::Problem;

/// A fully buffered request body, within the server's size limit.
pub struct BufferedBody(pub Bytes);

impl FromRequest<Services> for BufferedBody {
    type Rejection = Problem;

    async fn from_request(request: Request, state: &Services) -> Result<Self, Problem> {
        let length = length(request.headers());
        let bytes_max = state.config.http.body_bytes_max;
        let body = Bytes::from_request(request, state).await;
        body.map(Self).map_err(|rejection| match rejection {
            BytesRejection::FailedToBufferBody(FailedToBufferBody::LengthLimitError(_)) => {
                let detail = match length {
                    Some(length) => {
                        format!("the request body is {length} bytes, over this server's limit of {bytes_max}")
                    }
                    None => format!(
                        "the request body exceeds this server's limit of {bytes_max} bytes"
                    ),
                };
                Problem::new(ErrorCode::BodyTooLarge, detail).hint(HintName::SendLess)
            }
            other => Problem::new(ErrorCode::InvalidRequest, other.body_text()),
        })
    }
}

fn length(headers: &HeaderMap) -> Option<u64> {
    let length = headers.get(header::CONTENT_LENGTH)?;
    length.to_str().ok()?.parse().ok()
}

/// A request body parsed from a JSON object into `T`.
pub struct JsonBody<T>(pub T);

impl<T: DeserializeOwned + Send + 'static> FromRequest<Services> for JsonBody<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, state: &Services) -> Result<Self, Problem> {
        let owner = owner_of(&request);
        let BufferedBody(body) = BufferedBody::from_request(request, state).await?;
        offload::run(&owner, body.len(), move || json(&body).map(Self)).await
    }
}

/// The owner whose share of the node a request uses.
pub fn owner_of(request: &Request) -> Owner {
    let caller = request.extensions().get::<Caller>();
    caller.map_or_else(Owner::default, |caller| caller.owner.clone())
}

/// Parses a body as any JSON value, unless it is sure to exceed `bytes_max`. An empty body is `null`.
pub fn value(body: &[u8], bytes_max: usize) -> Result<serde_json::Value, Problem> {
    let text = text::decode(body).map_err(|error| {
        Problem::new(
            ErrorCode::InvalidJson,
            format!("cannot decode the body: {error}"),
        )
    })?;
    if text.trim_ascii().is_empty() {
        return Ok(serde_json::Value::Null);
    }
    refuse_reserved_key(&text)?;
    bounded::check_before_parsing(&text, bytes_max)
        .map_err(|error| Problem::invalid("value", error.to_string()))?;
    check_names(&text, JsonKind::Value).map_err(name_problem)?;
    // Skipping a value checks only its syntax, so it succeeds for valid JSON that exceeds a limit of the parser.
    json_text::parse(&text).map_err(|error| match serde_json::from_str::<IgnoredAny>(&text) {
        Err(_) => json_problem(&error, None),
        Ok(_) => {
            let detail = format!("the body is valid JSON, but is not supported: {error}");
            Problem::new(ErrorCode::InvalidRequest, detail)
                .hint("nest at most 127 levels, and use only finite numbers")
                .at(error.line(), error.column())
        }
    })
}

/// Parses a body as a JSON object of type `T`. Errors include the line, column and field where known.
pub fn json<T: DeserializeOwned>(body: &[u8]) -> Result<T, Problem> {
    let text = text::decode(body).map_err(|error| {
        Problem::new(
            ErrorCode::InvalidJson,
            format!("cannot decode the body: {error}"),
        )
    })?;
    if text.trim_ascii().is_empty() {
        return Err(Problem::new(
            ErrorCode::InvalidJson,
            "the body is empty; it must be a JSON object",
        ));
    }
    refuse_reserved_key(&text)?;
    check_name_lengths(&text, JsonKind::Request).map_err(|error| {
        Problem::new(ErrorCode::InvalidRequest, error.to_string()).with_field(error.field)
    })?;
    // A field of raw JSON can hold a lone surrogate, so replace them only if another field has one.
    object(&text).or_else(|problem| match json_text::replace_lone_surrogates(&text) {
        Cow::Owned(replaced) => {
            check_names(&text, JsonKind::Request).map_err(name_problem)?;
            object(&replaced)
        }
        Cow::Borrowed(_) => Err(problem),
    })
}

fn refuse_reserved_key(text: &str) -> Result<(), Problem> {
    reserved_key::check(text)
        .map_err(|error| Problem::new(ErrorCode::InvalidRequest, error.to_string()))
}

fn name_problem(error: MalformedName) -> Problem {
    Problem::new(ErrorCode::InvalidRequest, error.to_string()).with_field(error.field)
}

fn object<T: DeserializeOwned>(text: &str) -> Result<T, Problem> {
    let mut reader = serde_json::Deserializer::from_str(text);
    let parsed = serde_path_to_error::deserialize(&mut reader);
    let parsed = parsed.map_err(|error| {
        let path = shorten::error_message(error.path().to_string());
        let field = (path != "." && path != "?").then_some(path);
        let error = error.into_inner();
        // Report a syntax error even if an invalid field comes before it.
        match serde_json::from_str::<IgnoredAny>(text) {
            Err(broken) => json_problem(&broken, None),
            Ok(_) if !is_object(text) => not_an_object(),
            Ok(_) => json_problem(&error, field),
        }
    });
    let Lenient(parsed) = parsed?;
    reader.end().map_err(|error| json_problem(&error, None))?;
    // serde also accepts an array of field values for a struct, so check for an object explicitly.
    match is_object(text) {
        true => Ok(parsed),
        false => Err(not_an_object()),
    }
}

fn is_object(text: &str) -> bool {
    text.trim_ascii_start().starts_with('{')
}

fn not_an_object() -> Problem {
    Problem::new(ErrorCode::InvalidRequest, "the body must be a JSON object").at(1, 1)
}

fn json_problem(error: &serde_json::Error, field: Option<String>) -> Problem {
    let (line, column) = (error.line(), error.column());
    if error.is_data() {
        Problem::new(
            ErrorCode::InvalidRequest,
            describe_parse_error(shorten::error_message(error.to_string()), field.as_deref()),
        )
        .hint("see the schema in /api/openapi.json")
        .at(line, column)
        .with_field(field)
    } else {
        Problem::new(ErrorCode::InvalidJson, error.to_string()).at(line, column)
    }
}

/// Rewords a serde error for callers, and adds the field name if the error lacks it.
fn describe_parse_error(error: String, field: Option<&str>) -> String {
    if let Some(removed) = removed_field(&error) {
        return removed.to_string();
    }
    let error = error.replace("unknown variant", "unknown value");
    match field {
        Some(field) if !error.contains(&format!("`{field}`")) => format!("`{field}`: {error}"),
        _ => error,
    }
}

/// Serde exposes an unknown field and the accepted ones only in its message.
fn removed_field(error: &str) -> Option<RemovedName> {
    let rest = error.strip_prefix("unknown field `")?;
    let (name, expected) = rest.rsplit_once("`, expected ")?;
    let accepted: Vec<_> = expected.split('`').skip(1).step_by(2).collect();
    RemovedName::field(name, &accepted)
}

/// Refuses a URL that is not UTF-8. The parsers of queries replace invalid bytes, which would make different names equal.
pub async fn require_utf8_url(request: Request, next: Next) -> Response {
    let is_invalid = |encoded: &str| percent_decode_str(encoded).decode_utf8().is_err();
    let uri = request.uri();
    let mut parameters = uri.query().unwrap_or_default().split('&');
    let problem = if is_invalid(uri.path()) {
        Problem::invalid(
            "path",
            format!("the path {} is not valid UTF-8", uri.path()),
        )
    } else if let Some(parameter) = parameters.find(|parameter| is_invalid(parameter)) {
        let name = parameter.split('=').next().unwrap_or_default();
        Problem::invalid(
            name,
            format!("the query parameter `{name}` is not valid UTF-8"),
        )
    } else {
        return next.run(request).await;
    };
    problem
        .hint("encode text as UTF-8 before percent-encoding it: ü is %C3%BC")
        .into_response()
}

/// Removes a query parameter from the request, so that no handler sees it, and returns its value.
pub fn take_parameter(request: &mut Request, name: &str) -> Result<Option<String>, Problem> {
    let uri = request.uri();
    let Some(query) = uri.query().filter(|query| query.contains(name)) else {
        return Ok(None);
    };
    let (mut found, others): (Vec<_>, Vec<_>) = url::form_urlencoded::parse(query.as_bytes())
        .into_owned()
        .partition(|(key, _)| key == name);
    let Some((_, value)) = found.pop() else {
        return Ok(None);
    };
    if !found.is_empty() {
        return Err(Problem::invalid(
            name,
            format!("`{name}` is given more than once"),
        ));
    }
    let rest = url::form_urlencoded::Serializer::new(String::new())
        .extend_pairs(others)
        .finish();
    let path = match &rest[..] {
        "" => uri.path().to_owned(),
        rest => format!("{}?{rest}", uri.path()),
    };
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = Some(
        PathAndQuery::try_from(path)
            .map_err(|error| Problem::invalid("query", error.to_string()))?,
    );
    *request.uri_mut() = Uri::from_parts(parts).expect("the parts come from a valid URI");
    Ok(Some(value))
}

/// Refuses the query of a route that has no parameters of its own.
pub fn refuse_query(uri: &Uri) -> Result<(), Problem> {
    let query = uri.query().unwrap_or_default();
    match url::form_urlencoded::parse(query.as_bytes()).next() {
        Some((name, _)) => Err(Problem::invalid(
            &name,
            format!("this route has no query parameter `{name}`: remove it from the URL"),
        )),
        None => Ok(()),
    }
}

/// Parses a URI's query parameters.
pub fn query<T: DeserializeOwned>(uri: &Uri) -> Result<T, Problem> {
    let read = Query::<Lenient<T>>::try_from_uri(uri);
    read.map(|Query(Lenient(parameters))| parameters)
        .map_err(|rejection| {
            let text = rejection.body_text();
            // Strip axum's prefix from "Failed to deserialize query string: limit: invalid type: …".
            let text = text.split_once(": ").map_or(&*text, |(_, cause)| cause);
            match text.split_once(": ") {
                Some((field, cause)) if !field.contains(' ') => {
                    Problem::invalid(field, describe_parse_error(cause.to_owned(), Some(field)))
                }
                _ => Problem::invalid("query", describe_parse_error(text.to_owned(), None)),
            }
        })
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;
    use serde_json::{Value, to_value};

    use super::*;

    #[derive(Debug, Default, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    struct TestParams {
        limit: Option<usize>,
        replace: bool,
    }

    fn refused(body: &[u8]) -> Value {
        to_value(json::<TestParams>(body).expect_err("refused")).expect("serializable")
    }

    fn refused_query(query: &str) -> Value {
        let uri = format!("/x?{query}").parse().expect("a URI");
        to_value(self::query::<TestParams>(&uri).expect_err("refused")).expect("serializable")
    }

    #[test]
    fn accepts_bom_utf16_and_quoted_values() {
        for body in [
            b"\xEF\xBB\xBF{\"limit\": 5}".as_slice(),
            b"\xFF\xFE{\0\"\0l\0i\0m\0i\0t\0\"\0:\x005\0}\0",
            br#"{"limit": "5", "replace": "false"}"#,
        ] {
            let parsed: TestParams = json(body).expect("valid");
            assert_eq!((parsed.limit, parsed.replace), (Some(5), false));
        }
        let problem = refused(b"{\"limit\": \"\xFC\"}");
        assert_eq!(problem["code"], "invalid_json");
        assert!(
            problem["detail"]
                .as_str()
                .is_some_and(|detail| detail.contains("0xFC"))
        );
    }

    #[test]
    fn deep_nesting_is_not_reported_as_malformed() {
        let nested = |depth| "[".repeat(depth) + &"]".repeat(depth);
        let code = |text: &str| {
            to_value(value(text.as_bytes(), 1024).unwrap_err()).unwrap()["code"].clone()
        };
        assert!(value(nested(127).as_bytes(), 1024).is_ok());
        assert_eq!(code(&nested(200)), "invalid_request");
        assert_eq!(code("[1,"), "invalid_json");
    }

    #[test]
    fn errors_omit_rust_type_names() {
        for (body, detail) in [
            ("", "the body is empty; it must be a JSON object"),
            ("7", "the body must be a JSON object"),
            ("[1]", "the body must be a JSON object"),
            (
                r#"{"limit": -1}"#,
                "`limit`: invalid value: integer `-1`, expected a whole number at line 1 column 12",
            ),
        ] {
            assert_eq!(refused(body.as_bytes())["detail"], detail, "{body}");
        }
    }

    #[test]
    fn errors_name_the_parameter() {
        let problem = refused_query("limit=many");
        assert_eq!(problem["field"], "limit");
        assert_eq!(
            problem["detail"],
            "`limit`: invalid type: string \"many\", expected a whole number"
        );
        let problem = refused_query("page=2");
        assert_eq!(problem["field"], "page");
        assert!(
            problem["detail"]
                .as_str()
                .is_some_and(|detail| detail.contains("`page`"))
        );
    }
}
