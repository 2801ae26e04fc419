# Prerequisite checks for the scripts in this directory. They need only bash and coreutils.
# Nothing here may set a variable that affects compilation: plain `cargo test` reuses the scripts' build.

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
missing_packages=()

log() { printf '%s\n' "$@" >&2; }

fail() {
    log "error: $1" "${@:2}"
    exit 1
}

has() { command -v "$1" >/dev/null; }

# Prints the Rust version that Cargo.toml requires.
rust_version() { sed -n 's/^rust-version = "\(.*\)"/\1/p' "$root/Cargo.toml"; }

check_platform() {
    [[ $(uname -sm) =~ ^Linux\ (x86_64|aarch64)$ ]] ||
        fail "mcp-v8 runs only on x86_64 and arm64 Linux, not on $(uname -sm). Use Docker: see docs/install.md"
}

check_rust() {
    local required found
    required=$(rust_version)
    # The shell that installed rustup does not have it on PATH yet.
    has cargo || PATH=$PATH:${CARGO_HOME:-${HOME:-}/.cargo}/bin
    has cargo || fail "Rust $required or later is not installed. Install it with:" \
        "  curl --proto '=https' --tlsv1.2 -sSf https://sh.rustup.rs | sh"
    found=$(cd "$root" && rustc --version | cut -d ' ' -f 2) || found=
    printf '%s\n' "$required" "$found" | sort --version-sort --check=quiet ||
        fail "Rust $required or later is required, but the active version is ${found:-unknown}. With rustup (https://rustup.rs), run:" \
            "  rustup toolchain install $required && rustup override set $required --path ${root@Q}"
}

# require PACKAGE COMMAND...: marks a Debian package as missing unless the command succeeds.
require() { "${@:2}" >/dev/null 2>&1 || missing_packages+=("$1"); }

# The compiler prints a bare name if it cannot find the library.
has_static_libc() { [[ $(cc -print-file-name=libc.a) == /* ]]; }

# A distribution's Rust, unlike rustup's, does not include the linker.
has_lld() { has ld.lld || [[ -x $(cd "$root" && rustc --print target-libdir)/../bin/gcc-ld/ld.lld ]]; }

has_certificates() { ! has apt-get || [[ -s ${SSL_CERT_FILE:-/etc/ssl/certs/ca-certificates.crt} ]]; }

require_build_tools() {
    check_platform
    check_rust
    require gcc has cc
    require libc6-dev has_static_libc
    require lld has_lld
    require curl has curl
    require ca-certificates has_certificates
}

# Installs the missing packages. If that is impossible, prints the command and returns 1.
install_missing() {
    ((${#missing_packages[@]})) || return 0
    local packages=("${missing_packages[@]}") as_root=()
    missing_packages=()
    if ! has apt-get; then
        log "Install your distribution's equivalents of these Debian packages: ${packages[*]}"
        return 1
    fi
    if ((EUID != 0)); then
        as_root=(sudo)
        # Without a terminal, a password prompt could not be answered.
        [[ -t 0 ]] || as_root+=(--non-interactive)
    fi
    if ((EUID == 0)) || has sudo; then
        log "Installing with apt-get: ${packages[*]}"
        # One unreachable repository fails the update, although the others may have the packages.
        "${as_root[@]}" apt-get update -qq >&2 || true
        "${as_root[@]}" env DEBIAN_FRONTEND=noninteractive \
            apt-get install -y -qq --no-install-recommends -o DPkg::Lock::Timeout=120 "${packages[@]}" \
            </dev/null >/dev/null && return
    fi
    log 'The missing packages could not be installed. Run this as root:' \
        "  apt-get update && apt-get install -y --no-install-recommends ${packages[*]}"
    return 1
}

# Installs what the programs in tests/suites need.
require_suite_tools() {
    require git has git
    require curl has curl
    require python3 python3 -c 'import asyncio, lzma'
    install_missing
    python3 -c 'import tomllib' 2>/dev/null || fail "the suites need Python 3.11 or later, but python3 is $(python3 --version)"
    has cargo || PATH=$PATH:${CARGO_HOME:-${HOME:-}/.cargo}/bin
}

# Prints Cargo's target directory, which a variable or a configuration file may have moved.
target_directory() {
    (cd "$root" && cargo metadata --no-deps --format-version 1) | sed -E 's/.*"target_directory":"([^"]*)".*/\1/'
}

# Runs the build's check that V8 can be downloaded, which Cargo itself reaches only after minutes.
check_v8_library() {
    local target triple report
    target=$(target_directory)
    triple=$(uname -m)-unknown-linux-gnu
    [[ ! -e $target/worker/$triple/worker/worker ]] || return 0
    mkdir -p "$target"
    # The defaults are those of .cargo/config.toml.
    report=$(cd "$root/crates/worker-protocol" && rustc --edition 2024 build.rs -o "$target/check-v8" &&
        TARGET=$triple OUT_DIR=$target RUSTY_V8_MIRROR=${RUSTY_V8_MIRROR-$root/../shared/v8} \
            RUSTY_V8_MIRROR_FALLBACK=${RUSTY_V8_MIRROR_FALLBACK-1} "$target/check-v8")
    [[ $report != *cargo::error=* ]] || fail "${report#*cargo::error=}"
}
