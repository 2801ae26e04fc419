//! Lists the wheels on a project's page in a simple index (PEP 503).

use std::collections::{BTreeMap, HashMap};

use common::config::python_package_name;
use common::util::hex;
use pep440_rs::{Version, VersionSpecifiers};

use super::Platform;

const FILE_NAME_BYTES_MAX: usize = 200;
const ENTITY_BYTES_MAX: usize = 10;

/// A wheel that an index offers.
#[derive(Clone, Debug)]
pub struct WheelLink {
    /// A URL, which may be relative to the page.
    pub address: String,
    pub file_name: String,
    pub version: String,
    /// In lowercase hex digits.
    pub sha256: String,
    /// A yanked file may be chosen only if a requirement pins its version.
    pub is_yanked: bool,
}

/// Returns one wheel with a SHA-256 hash for each version, newest first. Prereleases and yanked files come last.
pub fn usable_wheels(html: &str, name: &str, platform: &Platform) -> Vec<WheelLink> {
    let python = platform.python.parse::<Version>().ok();
    let ranked = anchors(html).filter_map(|attributes| {
        let is_yanked = attributes.contains_key("data-yanked");
        let link = wheel_link(attributes.get("href")?, is_yanked, name, platform)?;
        let version: Version = link.version.parse().ok()?;
        if let Some(text) = attributes.get("data-requires-python")
            && let Ok(pythons) = text.parse::<VersionSpecifiers>()
            && !pythons.contains(python.as_ref()?)
        {
            return None;
        }
        let is_compiled = link.file_name.ends_with("wasm32.whl");
        Some((
            (!is_yanked, version.is_stable(), version, is_compiled),
            link,
        ))
    });
    let mut links: Vec<_> = BTreeMap::from_iter(ranked).into_values().rev().collect();
    links.dedup_by(|one, other| one.version == other.version);
    links
}

fn wheel_link(href: &str, is_yanked: bool, name: &str, platform: &Platform) -> Option<WheelLink> {
    let (address, sha256) = href.split_once("#sha256=")?;
    let encoded = address.split('?').next()?.rsplit('/').next()?;
    let file_name = encoded
        .replace("%2B", "+")
        .replace("%2b", "+")
        .replace("%21", "!");
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.+!".contains(&byte);
    if file_name.len() > FILE_NAME_BYTES_MAX || !file_name.bytes().all(is_plain) {
        return None;
    }
    let parts: Vec<_> = file_name.strip_suffix(".whl")?.split('-').collect();
    let [project, version, .., pythons, abis, platforms] = parts[..] else {
        return None;
    };
    if python_package_name(project)? != name || !platform.supports(pythons, abis, platforms) {
        return None;
    }
    Some(WheelLink {
        address: address.to_owned(),
        version: version.to_owned(),
        sha256: hex::encode(&hex::decode::<32>(&sha256.to_ascii_lowercase())?),
        file_name,
        is_yanked,
    })
}

/// Yields the attributes of each `a` element.
fn anchors(mut rest: &str) -> impl Iterator<Item = HashMap<String, String>> {
    std::iter::from_fn(move || {
        loop {
            rest = rest.split_once('<')?.1;
            if let Some(comment) = rest.strip_prefix("!--") {
                rest = comment.split_once("-->")?.1;
            } else if let Some(tag) = rest.strip_prefix(['a', 'A'])
                && tag.starts_with(char::is_whitespace)
            {
                let (found, after) = attributes(tag)?;
                rest = after;
                return Some(found);
            }
        }
    })
}

/// Returns a tag's attributes and the text after the tag.
fn attributes(mut rest: &str) -> Option<(HashMap<String, String>, &str)> {
    let is_end = |next: char| next == '>' || next.is_whitespace();
    let mut found = HashMap::new();
    loop {
        rest = rest.trim_start();
        if let Some(after) = rest.strip_prefix('>') {
            return Some((found, after));
        }
        let (name, after) = rest.split_at(rest.find(|next| next == '=' || is_end(next))?);
        let (value, after) = match after.trim_start().strip_prefix('=').map(str::trim_start) {
            None => ("", after),
            Some(text) if text.starts_with(['"', '\'']) => text[1..].split_once(&text[..1])?,
            Some(text) => text.split_at(text.find(is_end)?),
        };
        found.insert(name.to_ascii_lowercase(), unescape(value));
        rest = after;
    }
}

fn unescape(value: &str) -> String {
    let mut parts = value.split('&');
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let decoded = part
            .split_once(';')
            .and_then(|(name, after)| Some((entity(name)?, after)));
        let (character, after) = decoded.unwrap_or(('&', part));
        text.push(character);
        text.push_str(after);
    }
    text
}

fn entity(name: &str) -> Option<char> {
    match name {
        "lt" => Some('<'),
        "gt" => Some('>'),
        "amp" => Some('&'),
        _ if name.len() > ENTITY_BYTES_MAX => None,
        _ => char::from_u32(match name.strip_prefix("#x") {
            Some(digits) => u32::from_str_radix(digits, 16).ok()?,
            None => name.strip_prefix('#')?.parse().ok()?,
        }),
    }
}
