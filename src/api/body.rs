//! Parses the body of `POST /api/exec`: JSON, raw source code, or a multipart form with files.

use axum::http::{HeaderMap, Uri, header};
use common::config::RunOptions;
use common::error_code::ErrorCode;
use common::util::{reserved_key, text};
use common::with_run_options;
use runs::workspace::FilePath;
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use utoipa::IntoParams;
use wire::{ExecutionRequestBody, LanguageName};

use super::Problem;
use super::input::{BufferedBody, json, query};
use super::parts::MultipartForm;

with_run_options! {
    query
    /// Query parameters for a request whose body is source code. A JSON request has these options in its body.
    #[derive(Debug, Default, Deserialize, IntoParams)]
    #[serde(deny_unknown_fields)]
    #[into_params(parameter_in = Query)]
    pub struct SourceOptions {
        /// The language of the code. Overrides the language that the content type implies.
        language: Option<LanguageName>,
        /// The value of the global `input`, as JSON text.
        input: Option<String>,
        /// The session to run in. It is created if it does not exist.
        session: Option<String>,
        /// The id that `session` must have. The request then fails with 404 if that session no longer exists.
        session_id: Option<String>,
        /// The heap to start from, as 64 hex digits. Cannot be combined with `session`.
        heap: Option<String>,
        /// The template to start from. An empty value means none.
        template: Option<String>,
    } then {
        /// Comma-separated files and directories to return in the response.
        return_files: Option<String>,
        /// Makes retries safe. Equivalent to the `Idempotency-Key` header.
        idempotency_key: Option<String>,
    }
}

enum Kind {
    Json,
    Source(Option<LanguageName>),
    /// `application/x-www-form-urlencoded`, the default content type of `curl -d`.
    Form,
    /// `multipart/form-data`, as sent by `curl -F`.
    Parts,
}

/// Parses the body into an execution request according to its content type.
pub fn parse(
    headers: &HeaderMap,
    uri: &Uri,
    body: Result<BufferedBody, Problem>,
) -> Result<ExecutionRequestBody, Problem> {
    let kind = kind(headers)?;
    let BufferedBody(body) = body?;
    match kind {
        Kind::Json => {
            if uri.query().is_some_and(|query| !query.is_empty()) {
                let detail = "query parameters cannot be combined with a JSON body";
                return Err(Problem::invalid("query", detail).hint(
                    "move the options into the body, or send the source text as text/plain",
                ));
            }
            json(&body)
        }
        Kind::Form if looks_like_json_request(&body) => Err(unsupported(
            "the body is JSON, but the content type is application/x-www-form-urlencoded",
        )
        .hint("add -H 'Content-Type: application/json'")),
        Kind::Form => source(uri, &body, None),
        Kind::Source(language) => source(uri, &body, language),
        Kind::Parts => {
            let form = MultipartForm::read(headers, uri, body)?;
            let request = source(&form.options, &form.code, None)?;
            Ok(ExecutionRequestBody {
                files: form.files,
                ..request
            })
        }
    }
}

fn kind(headers: &HeaderMap) -> Result<Kind, Problem> {
    let Some(value) = headers.get(header::CONTENT_TYPE) else {
        return Ok(Kind::Source(None));
    };
    let value = value
        .to_str()
        .map_err(|_| unsupported("the Content-Type header is not ASCII text"))?
        .to_ascii_lowercase();
    let mut parts = value.split(';').map(str::trim);
    let essence = parts.next().unwrap_or_default();
    for parameter in parts {
        if let Some(charset) = parameter.strip_prefix("charset=") {
            let charset = charset.trim_matches('"');
            if !matches!(charset, "utf-8" | "utf8" | "us-ascii") && !charset.starts_with("utf-16") {
                return Err(unsupported(format!(
                    "unsupported charset {charset}; send UTF-8"
                )));
            }
        }
    }
    match essence {
        "application/json" => Ok(Kind::Json),
        "application/x-www-form-urlencoded" => Ok(Kind::Form),
        "multipart/form-data" => Ok(Kind::Parts),
        "application/typescript"
        | "application/x-typescript"
        | "text/typescript"
        | "text/x-typescript" => Ok(Kind::Source(Some(LanguageName::TypeScript))),
        "application/javascript"
        | "application/x-javascript"
        | "application/ecmascript"
        | "text/javascript"
        | "text/ecmascript" => Ok(Kind::Source(Some(LanguageName::JavaScript))),
        "text/x-python" | "application/x-python" => Ok(Kind::Source(Some(LanguageName::Python))),
        "application/octet-stream" | "" => Ok(Kind::Source(None)),
        other if other.ends_with("+json") && other.starts_with("application/") => Ok(Kind::Json),
        other if other.starts_with("text/") => Ok(Kind::Source(None)),
        other => Err(unsupported(format!("unsupported content type {other}"))),
    }
}

fn unsupported(detail: impl Into<String>) -> Problem {
    Problem::new(ErrorCode::UnsupportedMediaType, detail)
        .hint(
            "send application/json with the field `code`, or the source text as text/plain, \
             application/javascript, application/typescript or text/x-python",
        )
        .with_field(Some("content-type".into()))
}

/// Whether the body is a JSON object with a `code` field. Run as source code, it would only evaluate to itself.
fn looks_like_json_request(body: &[u8]) -> bool {
    #[derive(Deserialize)]
    struct Code {
        #[serde(rename = "code")]
        _code: serde::de::IgnoredAny,
    }
    text::decode(body).is_ok_and(|text| {
        text.trim_ascii_start().starts_with('{') && serde_json::from_str::<Code>(&text).is_ok()
    })
}

fn source(
    uri: &Uri,
    body: &[u8],
    language: Option<LanguageName>,
) -> Result<ExecutionRequestBody, Problem> {
    let options: SourceOptions = query(uri)?;
    let run_options = RunOptions::from(&options);
    let code = text::decode(body).map_err(|error| {
        let detail = format!("cannot decode the source code: {error}");
        Problem::new(ErrorCode::InvalidRequest, detail)
    })?;
    if let Some(input) = &options.input {
        reserved_key::check(input).map_err(|error| Problem::invalid("input", error.to_string()))?;
    }
    let input = match options.input {
        None => None,
        Some(text) => Some(RawValue::from_string(text).map_err(|error| {
            Problem::invalid("input", format!("`input` is not valid JSON: {error}"))
        })?),
    };
    let returned = options
        .return_files
        .as_deref()
        .map(split_commas)
        .unwrap_or_default();
    let returned: Result<_, _> = returned.into_iter().map(FilePath::of_run_request).collect();
    Ok(ExecutionRequestBody {
        return_files: returned.map_err(|why| Problem::invalid("return_files", why.to_string()))?,
        code: code.into_owned(),
        language: options.language.or(language),
        input: input.map(std::sync::Arc::from),
        session: options.session,
        session_id: options.session_id,
        heap: options.heap,
        template: options.template,
        idempotency_key: options.idempotency_key,
        ..run_options.into()
    })
}

/// Deserializes a query parameter that holds a list.
fn comma_separated<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<Vec<String>>, D::Error> {
    let list = Option::<String>::deserialize(deserializer)?;
    Ok(list.as_deref().map(split_commas))
}

/// Splits a comma-separated list, trimming entries and dropping empty ones.
fn split_commas(list: &str) -> Vec<String> {
    let entries = list.split(',').map(str::trim).filter(|it| !it.is_empty());
    entries.map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(
        content_type: &str,
        query: &str,
        body: &str,
    ) -> Result<ExecutionRequestBody, Problem> {
        let mut headers = HeaderMap::new();
        if !content_type.is_empty() {
            headers.insert(
                header::CONTENT_TYPE,
                content_type.parse().expect("a header"),
            );
        }
        let uri = format!("/api/exec{query}").parse().expect("a URI");
        parse(&headers, &uri, Ok(BufferedBody(body.to_owned().into())))
    }

    fn refused(content_type: &str, query: &str, body: &str) -> serde_json::Value {
        let problem = parsed(content_type, query, body).expect_err("refused");
        serde_json::to_value(problem).expect("serializable")
    }

    #[test]
    fn json_and_source_give_the_same_request() {
        let body = parsed(
            "application/json; charset=utf-8",
            "",
            r#"{"code":"1","heap_mb":9}"#,
        )
        .expect("valid");
        assert_eq!((body.code.as_str(), body.heap_mb), ("1", Some(9)));
        for content_type in ["", "text/plain", "application/octet-stream"] {
            let query = "?heap_mb=9&input=%7B%22a%22:1%7D";
            let body = parsed(content_type, query, "1").expect("valid");
            assert_eq!((body.code.as_str(), body.heap_mb), ("1", Some(9)));
            assert_eq!(body.input.expect("an input").get(), "{\"a\":1}");
            assert_eq!(body.language, None);
        }
        for (content_type, language) in [
            ("application/typescript", LanguageName::TypeScript),
            ("text/x-python", LanguageName::Python),
            ("text/javascript", LanguageName::JavaScript),
        ] {
            assert_eq!(
                parsed(content_type, "", "1").expect("valid").language,
                Some(language)
            );
        }
        let body = parsed("application/typescript", "?language=js", "1").expect("valid");
        assert_eq!(body.language, Some(LanguageName::JavaScript));
    }

    #[test]
    fn reports_position_of_invalid_json() {
        let problem = refused("application/json", "", "{\"code\":\n  1 +}");
        assert_eq!(problem["code"], "invalid_json");
        assert_eq!(
            (&problem["line"], &problem["column"]),
            (&2.into(), &5.into())
        );
        assert_eq!(refused("application/json", "", "")["code"], "invalid_json");
        assert_eq!(
            refused("application/json", "", "{\"code\":\"1\"} x")["code"],
            "invalid_json"
        );
    }

    #[test]
    fn wrong_fields_are_named() {
        let problem = refused("application/json", "", r#"{"code":"1","tiemout_ms":1}"#);
        assert_eq!(problem["code"], "invalid_request");
        assert_eq!(problem["field"], "tiemout_ms");
        assert!(
            problem["detail"]
                .as_str()
                .is_some_and(|detail| detail.contains("tiemout_ms"))
        );
        let problem = refused(
            "application/json",
            "",
            r#"{"code":"1","timeout_ms":"soon"}"#,
        );
        assert_eq!(problem["field"], "timeout_ms");
        let problem = refused("application/json", "", "{}");
        assert!(
            problem["detail"]
                .as_str()
                .is_some_and(|detail| detail.contains("`code`"))
        );
        let problem = refused("text/plain", "?heep=1", "1");
        assert!(
            problem["detail"]
                .as_str()
                .is_some_and(|detail| detail.contains("`heep`"))
        );
        assert_eq!(refused("text/plain", "?input=%7B", "1")["field"], "input");
        assert_eq!(
            refused("application/json", "?heap_mb=1", r#"{"code":"1"}"#)["field"],
            "query"
        );
    }

    #[test]
    fn other_content_types_are_refused() {
        for content_type in [
            "multipart/mixed; boundary=x",
            "image/png",
            "text/plain; charset=latin1",
        ] {
            let problem = refused(content_type, "", "1");
            assert_eq!(problem["code"], "unsupported_media_type", "{content_type}");
        }
    }

    #[test]
    fn rejects_json_sent_as_form() {
        let form = "application/x-www-form-urlencoded";
        let problem = refused(form, "", r#" {"code":"1 + 2"}"#);
        assert_eq!(problem["code"], "unsupported_media_type");
        assert!(
            problem["hint"]
                .as_str()
                .is_some_and(|hint| hint.contains("application/json"))
        );
        assert_eq!(parsed(form, "", "1 + 2").expect("source").code, "1 + 2");
    }
}
