//! Checks that the `v8` crate will be able to get its prebuilt library, long before cargo reaches that crate.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

const RELEASES_URL: &str = "https://github.com/denoland/rusty_v8/releases/download";

/// Time limit for reaching one URL.
const TIMEOUT_SECS: &str = "20";

/// Returns a one-line error with the remedy if no source has the library. `root` is the workspace's directory.
pub fn check(root: &Path) -> Result<(), String> {
    // With these settings the crate needs another file or none, and reports failures itself.
    let overrides = [
        "V8_FROM_SOURCE",
        "V8_FORCE_DEBUG",
        "RUSTY_V8_SKIP_DOWNLOAD",
        "RUSTY_V8_MIRROR_TAG",
    ];
    let mirror = env::var("RUSTY_V8_MIRROR").ok();
    let is_template = mirror.as_ref().is_some_and(|mirror| mirror.contains('{'));
    if is_template || overrides.iter().any(|name| env::var_os(name).is_some()) {
        return Ok(());
    }
    let target = env::var("TARGET").expect("set by cargo");
    let file = format!("librusty_v8_release_{target}.a.gz");
    let asset = format!("v{}/{file}", pinned_version(root));
    let official = format!("{RELEASES_URL}/{asset}");
    let mut sources = Vec::new();
    match env::var("RUSTY_V8_ARCHIVE") {
        Ok(directory) if Path::new(&directory).is_dir() => {
            sources.push(format!("{directory}/{file}"));
            sources.push(format!("{directory}/{}", file.trim_end_matches(".gz")));
        }
        Ok(archive) => sources.push(archive),
        Err(_) if is_cached(&asset) || is_cached(&official) || is_downloaded(&target, &asset) => {
            return Ok(());
        }
        Err(_) => {
            if let Some(mirror) = &mirror {
                sources.push(format!("{mirror}/{asset}"));
                if !is_url(mirror) {
                    sources.push(format!("{mirror}/{file}"));
                }
            }
            let fallback = env::var("RUSTY_V8_MIRROR_FALLBACK").unwrap_or_default();
            if mirror.is_none() || ["1", "true", "yes"].contains(&fallback.as_str()) {
                sources.push(official.clone());
            }
        }
    }
    let mut last_failure = String::new();
    for source in sources {
        match check_source(&source) {
            Ok(()) => return Ok(()),
            Err(cause) => last_failure = format!("{source:?} ({cause})"),
        }
    }
    Err(format!(
        "cannot get the V8 library from {last_failure}. Download {official} and set \
         RUSTY_V8_ARCHIVE to the absolute path of that file"
    ))
}

fn pinned_version(root: &Path) -> String {
    let manifest =
        fs::read_to_string(root.join("worker/Cargo.toml")).expect("the worker's manifest");
    let version = manifest
        .lines()
        .find_map(|line| line.strip_prefix("v8 = \"=")?.strip_suffix('"'));
    version
        .expect("worker/Cargo.toml has a line `v8 = \"=VERSION\"`")
        .to_owned()
}

/// Whether the user has put the library into the crate's cache in cargo's home directory.
fn is_cached(key: &str) -> bool {
    let name = key.replace(|letter: char| !letter.is_ascii_alphanumeric(), "_");
    let home = env::var_os("CARGO_HOME").map(PathBuf::from);
    home.or_else(|| Some(env::home_dir()?.join(".cargo")))
        .is_some_and(|home| home.join(".rusty_v8").join(name).is_file())
}

/// Whether an earlier build in this target directory has downloaded the library, so that this one may be offline.
fn is_downloaded(target: &str, asset: &str) -> bool {
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("set by cargo"));
    let record = format!("worker/{target}/worker/gn_out/obj/librusty_v8.sum");
    out.ancestors()
        .filter_map(|directory| fs::read_to_string(directory.join(&record)).ok())
        .any(|text| text.contains(asset))
}

fn is_url(source: &str) -> bool {
    source.starts_with("http:") || source.starts_with("https:")
}

fn check_source(source: &str) -> Result<(), String> {
    if is_url(source) {
        check_url(source)
    } else if Path::new(source).is_relative() {
        // The crate would resolve it in its own directory.
        Err("the path is not absolute".to_owned())
    } else {
        fs::File::open(source)
            .map(drop)
            .map_err(|error| error.to_string())
    }
}

/// Starts a download with the programs that the crate uses, so that the same proxy and certificate settings apply.
fn check_url(url: &str) -> Result<(), String> {
    let mut python = Command::new(env::var_os("PYTHON").unwrap_or_else(|| "python3".into()));
    let script =
        "import sys, urllib.request; urllib.request.urlopen(sys.argv[2], timeout=int(sys.argv[1]))";
    python.args(["-c", script, TIMEOUT_SECS, url]);
    let mut curl = Command::new("curl");
    curl.args(["-fsSL", "--range", "0-0", "--output", "/dev/null"]);
    curl.args(["--max-time", TIMEOUT_SECS, url]);
    let mut cause = "neither curl nor python3 is installed".to_owned();
    for mut downloader in [curl, python] {
        let Ok(output) = downloader.output() else {
            continue;
        };
        if output.status.success() {
            return Ok(());
        }
        let stderr = String::from_utf8_lossy(&output.stderr);
        cause = stderr
            .lines()
            .last()
            .unwrap_or("the download failed")
            .to_owned();
    }
    Err(cause)
}
