//! Hides the credentials in git's settings. Git needs the rest of those files, so they cannot be unreadable.

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use rustix::fs::OFlags;

use crate::git::repository::RULES_BYTES_MAX;

/// A user name without a password is a token if it has this length.
const TOKEN_BYTES_MIN: usize = 20;
/// The ends of the keys whose values are credentials, in lower case.
const SECRET_KEYS: [&str; 6] = [
    "extraheader",
    "token",
    "password",
    "smtppass",
    "secret",
    "apikey",
];
/// How much of a file shows whether it can be a configuration.
const START_BYTES: usize = 64;

/// The masked contents of a configuration file, if it has credentials. Follows no link.
pub(crate) fn masked_at(path: &Path) -> Option<Vec<u8>> {
    masked(&super::sweep::open(path, OFlags::RDONLY).ok()?)
}

/// Like [`masked_at`], for an open file.
pub(super) fn masked(file: &File) -> Option<Vec<u8>> {
    let metadata = file.metadata().ok()?;
    if !metadata.is_file() || metadata.len() > RULES_BYTES_MAX {
        return None;
    }
    let mut text = vec![0; metadata.len() as usize];
    let length = file.read_at(&mut text, 0).ok()?;
    text.truncate(length);
    let masked = mask(&text);
    (masked != text).then_some(masked)
}

/// Rules out most files with one system call.
pub(super) fn may_be_configuration(file: &File) -> bool {
    let mut start = [0; START_BYTES];
    let length = file.read_at(&mut start, 0).unwrap_or(0);
    // 0xef starts a byte order mark.
    let first = start[..length].trim_ascii_start().first();
    matches!(first, None | Some(b'[' | b'#' | b';' | 0xef))
}

/// The result has the same length, so the file's status stays true.
fn mask(text: &[u8]) -> Vec<u8> {
    let mut result = text.to_vec();
    let mut is_continued = false;
    for line in result.split_mut(|byte| *byte == b'\n') {
        let continues = line.trim_ascii_end().ends_with(b"\\");
        let secret = if is_continued {
            Some((0, 0))
        } else {
            secret_setting(line)
        };
        is_continued = secret.is_some() && continues;
        match secret {
            // Git would send a masked header, and the server would refuse even a public repository.
            Some((key, value)) if key < line.len() => {
                line[value..].fill(b'*');
                line[key..].rotate_right(1);
                line[key] = b'#';
            }
            _ => mask_urls(line),
        }
    }
    result
}

/// The positions of the key and the value, if the line sets a credential.
fn secret_setting(line: &[u8]) -> Option<(usize, usize)> {
    let equals = line.iter().position(|byte| *byte == b'=')?;
    let before = line[..equals].trim_ascii_end();
    // The name of a section can have any character.
    if before.contains(&b'[') && !before.contains(&b']') {
        return None;
    }
    let is_separator = |byte: &u8| !byte.is_ascii_alphanumeric() && *byte != b'-';
    let start = before.iter().rposition(is_separator).map_or(0, |at| at + 1);
    let key = String::from_utf8_lossy(&before[start..]).to_ascii_lowercase();
    let value = &line[equals + 1..];
    let is_secret = SECRET_KEYS.iter().any(|end| key.ends_with(end))
        || (key == "helper" && memchr::memmem::find(value, b"password=").is_some());
    (is_secret && !value.trim_ascii().is_empty()).then_some((start, equals + 1))
}

fn mask_urls(line: &mut [u8]) {
    let schemes: Vec<_> = memchr::memmem::find_iter(line, b"://").collect();
    for scheme_end in schemes {
        let is_ssh = line[..scheme_end].ends_with(b"ssh");
        let rest = &mut line[scheme_end + 3..];
        let is_end = |byte: &u8| byte.is_ascii_whitespace() || b"/\"".contains(byte);
        let authority = &rest[..rest.iter().position(is_end).unwrap_or(rest.len())];
        if let Some(length) = authority.iter().rposition(|byte| *byte == b'@')
            && (authority[..length].contains(&b':') || (!is_ssh && length >= TOKEN_BYTES_MIN))
        {
            rest[..length].fill(b'*');
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_credentials_are_masked() {
        let masked = |text: &str| String::from_utf8(mask(text.as_bytes())).unwrap();
        for text in [
            "\turl = https://me:hunter2@host/a.git\n",
            "\tpushurl = https://hunter2hunter2hunter2@host\r\n",
            "[url \"https://hunter2:x-oauth-basic@host/\"]\n",
            "\tproxy = socks5://me:a@hunter2@host:1080",
            "[http] extraHeader = AUTHORIZATION: basic \\\nhunter2\n",
            "# token = hunter2\n",
            "\thelper = \"!f() { echo password=hunter2; }; f\"\n",
        ] {
            let result = masked(text);
            assert!(!result.contains("hunter2"), "{result}");
            assert_eq!(result.len(), text.len());
        }
        assert_eq!(masked("\ttoken = abc\n[a]"), "\t#token =***\n[a]");
        let plain = "[remote \"a\"]\n\turl = https://me@host:8443/a@b\n\turl = ssh://git@host/a\n\turl = git@host:a\n\
                     [http]\n\textraheader =\n[credential]\n\thelper = store\n";
        assert_eq!(masked(plain), plain);
    }
}
