//! Recognizes the usual web URLs, which the parser would not change, without building a record.

use super::host::is_plain_domain;

/// Returns the origin and the remainder of the serialized URL, or `None` if it takes the parser to find them.
pub fn resolve<'t>(text: &'t str, base: Option<&'t str>) -> Option<[&'t str; 2]> {
    let (origin, rest) = match base {
        Some(base) => (split_origin(base)?.0, text),
        None => split_origin(text)?,
    };
    is_normalized(rest.as_bytes()).then_some([origin, rest])
}

fn split_origin(text: &str) -> Option<(&str, &str)> {
    let rest = text
        .strip_prefix("https://")
        .or_else(|| text.strip_prefix("http://"))?;
    let (domain, path) = rest.split_at(
        rest.bytes()
            .position(|byte| byte == b'/')
            .unwrap_or(rest.len()),
    );
    is_plain_domain(domain).then(|| text.split_at(text.len() - path.len()))
}

/// Matches an absolute path, with any query and fragment, that needs no escapes and cannot have a dot segment.
fn is_normalized(text: &[u8]) -> bool {
    text.starts_with(b"/")
        && !text.starts_with(b"//")
        && text.windows(2).all(|pair| match pair[1] {
            b'.' | b'%' => pair[0] != b'/',
            b'a'..=b'z' | b'('..=b';' | b'?'..=b'Z' | b'#' | b'&' | b'=' | b'_' | b'~' => true,
            _ => false,
        })
}

#[cfg(test)]
mod tests {
    use super::super::record::Url;
    use super::resolve;

    #[test]
    fn agrees_with_the_parser() {
        let mut resolved = 0;
        for template in [
            "http://$/",
            "https://a$b.c$/",
            "http://a/$/$$/$2e",
            "http://a/b?$#$",
            "$/a",
            "/$",
        ] {
            for character in '\0'..='\u{80}' {
                let text = template.replace('$', &character.to_string());
                for base in [None, Some("https://b"), Some("http://b/c?d#e"), Some(&text)] {
                    let Some(parts) = resolve(&text, base) else {
                        continue;
                    };
                    let base = base.map(|base| Url::parse(base, None).expect("a valid base"));
                    assert_eq!(
                        Url::parse(&text, base.as_ref()).map(|url| url.href()),
                        Ok(parts.concat())
                    );
                    resolved += 1;
                }
            }
        }
        assert!(resolved > 300, "{resolved}");
    }
}
