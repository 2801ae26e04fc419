//! Parses URL hosts: domains, IP addresses, and the opaque hosts of non-special schemes.

use percent_encoding::percent_decode_str;
use url::Host;

use super::parse::InvalidUrl;

/// Parses a host and returns its serialization. The host of a special URL must be a domain or an IP address.
pub fn parse(text: &str, is_special: bool) -> Result<String, InvalidUrl> {
    if !is_special {
        let host = Host::parse_opaque(text);
        return host.map(|host| host.to_string()).map_err(|_| InvalidUrl);
    }
    if is_plain_domain(text) {
        return Ok(text.to_owned());
    }
    if text.starts_with('[') {
        return Host::parse(text)
            .map(|host| host.to_string())
            .map_err(|_| InvalidUrl);
    }
    let domain = percent_decode_str(text).decode_utf8_lossy();
    // Reject a remaining `%`, because the `url` crate would percent-decode a second time.
    if domain.contains('%') || domain.contains(is_wrongly_assigned) {
        return Err(InvalidUrl);
    }
    if domain.is_ascii() && has_punycode(&domain) {
        return ascii_domain(&domain);
    }
    Host::parse(&domain)
        .map(|host| host.to_string())
        .map_err(|_| InvalidUrl)
}

/// Matches the usual domains, which need no decoding or mapping and cannot be IPv4 addresses.
pub(super) fn is_plain_domain(text: &str) -> bool {
    let last_label = text
        .bytes()
        .rposition(|byte| byte == b'.')
        .map_or(0, |dot| dot + 1);
    text.as_bytes()
        .get(last_label)
        .is_some_and(u8::is_ascii_lowercase)
        && text
            .bytes()
            .all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'.' | b'-'))
}

/// Matches a range that is unassigned in Unicode, but that the `url` crate's tables treat as assigned.
fn is_wrongly_assigned(character: char) -> bool {
    matches!(character, '\u{33480}'..='\u{3ffff}')
}

fn has_punycode(domain: &str) -> bool {
    let mut labels = domain.split('.');
    labels.any(|label| {
        label
            .get(..4)
            .is_some_and(|start| start.eq_ignore_ascii_case("xn--"))
    })
}

/// Validates an ASCII domain without decoding its Punycode labels, because real sites use labels that do not decode.
fn ascii_domain(domain: &str) -> Result<String, InvalidUrl> {
    let is_forbidden =
        |character: char| character.is_ascii_control() || " #/:<>?@[\\]^|%".contains(character);
    let mut labels = domain.strip_suffix('.').unwrap_or(domain).rsplit('.');
    // A numeric last label implies an IPv4 address, which cannot contain a Punycode label.
    let is_address = labels.next().is_some_and(is_number);
    match is_address || domain.contains(is_forbidden) {
        true => Err(InvalidUrl),
        false => Ok(domain.to_ascii_lowercase()),
    }
}

fn is_number(label: &str) -> bool {
    let hexadecimal = label.strip_prefix("0x").or(label.strip_prefix("0X"));
    match hexadecimal {
        Some(digits) => digits.bytes().all(|byte| byte.is_ascii_hexdigit()),
        None => !label.is_empty() && label.bytes().all(|byte| byte.is_ascii_digit()),
    }
}
