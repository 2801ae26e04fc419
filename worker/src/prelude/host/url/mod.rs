//! Host functions that implement the URL standard (`url.spec.whatwg.org`).

mod host;
mod parse;
mod record;
mod set;
mod shortcut;
#[cfg(test)]
mod tests;

use record::Url;

use super::bytes::with_input_bytes;

type Arguments<'a> = v8::FunctionCallbackArguments<'a>;

/// Adds this module's functions to `host`.
pub fn install<'s>(scope: &mut v8::PinScope<'s, '_>, host: v8::Local<'s, v8::Object>) {
    define!(scope, host, {
        "urlHref" => href,
        "urlParse" => parse,
        "urlSet" => set,
        "formDecode" => form_decode,
        "formEncode" => form_encode,
    });
}

/// Calls `body` with the arguments `(href, base?)`. It must not call V8.
fn with_arguments<T>(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: &Arguments<'_>,
    body: impl FnOnce(&str, Option<&str>) -> Option<T>,
) -> Option<T> {
    let text = arguments.get(0).to_string(scope)?;
    let base = arguments.get(1);
    let base = (!base.is_undefined()).then(|| base.to_rust_string_lossy(scope));
    body(
        &v8::ValueView::new(scope, text).to_cow_lossy(),
        base.as_deref(),
    )
}

fn parse_with_base(text: &str, base: Option<&str>) -> Option<Url> {
    let base = base.map(|base| Url::parse(base, None)).transpose().ok()?;
    Url::parse(text, base.as_ref()).ok()
}

/// `urlHref(href, base?)`: returns the serialized URL, or `undefined` if it is invalid.
fn href(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let href = with_arguments(scope, &arguments, |text, base| {
        match shortcut::resolve(text, base) {
            Some(parts) => Some(parts.concat()),
            None => Some(parse_with_base(text, base)?.href()),
        }
    });
    if let Some(text) = href.and_then(|href| v8::String::new(scope, &href)) {
        result.set(text.into());
    }
}

/// `formDecode(string)`: decodes a name or value of `application/x-www-form-urlencoded`.
fn form_decode(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let text = arguments
        .get(0)
        .to_rust_string_lossy(scope)
        .replace('+', " ");
    let decoded = percent_encoding::percent_decode_str(&text).decode_utf8_lossy();
    if let Some(text) = v8::String::new(scope, &decoded) {
        result.set(text.into());
    }
}

/// `formEncode(string)`: the reverse of `formDecode`. Returns `undefined` if the result would be too long.
fn form_encode(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let changed = with_input_bytes(scope, arguments.get(0), |bytes| {
        let mut pieces = url::form_urlencoded::byte_serialize(bytes).peekable();
        (pieces.peek()?.as_bytes() != bytes).then(|| pieces.collect::<String>())
    });
    let Some(encoded) = changed.flatten() else {
        return result.set(arguments.get(0));
    };
    if let Some(text) = v8::String::new(scope, &encoded) {
        result.set(text.into());
    }
}

/// `urlParse(href, base?)`: returns the URL's components, or `undefined` if it is invalid.
pub fn parse(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: Arguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    if let Some(url) = with_arguments(scope, &arguments, parse_with_base)
        && let Some(parts) = parts(scope, &url)
    {
        result.set(parts.into());
    }
}

/// `urlSet(href, part, value)`: sets one component and returns all of them, or `undefined` if the value is rejected.
pub fn set(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: Arguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let [href, part, value] =
        [0, 1, 2].map(|index| arguments.get(index).to_rust_string_lossy(scope));
    if let Ok(mut url) = Url::parse(&href, None)
        && url.set(&part, &value).is_ok()
        && let Some(parts) = parts(scope, &url)
    {
        result.set(parts.into());
    }
}

/// Returns `[href, origin, protocol, username, password, host, hostname, port, pathname, search, hash]`.
fn parts<'s>(scope: &v8::PinScope<'s, '_>, url: &Url) -> Option<v8::Local<'s, v8::Array>> {
    let texts = [
        &url.href(),
        &url.origin(),
        &url.protocol(),
        url.username(),
        url.password(),
        &url.host(),
        url.hostname(),
        &url.port(),
        &url.pathname(),
        &url.search(),
        &url.hash(),
    ];
    let mut values = Vec::with_capacity(texts.len());
    for text in texts {
        values.push(v8::String::new(scope, text)?.into());
    }
    Some(v8::Array::new_with_elements(scope, &values))
}
