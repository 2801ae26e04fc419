"""`mcp-v8 doctor` with the host's pyenv and rustup, which must be in their default directories."""

from pathlib import Path

from .toolchain_case import ToolchainCase

HOME = Path.home()


class VersionManagerTests(ToolchainCase):
    def test_pyenv_selects_the_version_of_the_project(self):
        root = HOME / ".pyenv"
        version = max(root.glob("versions/3.*")).name
        self.write("src/shop/.python-version", f"{version}\n")
        self.write("src/shop/requirements.txt", "")
        self.follow_doctor(f'export PYENV_ROOT={root}; PATH={root}/bin:$PATH; eval "$(pyenv init - --no-rehash bash)"')
        self.check_command("python -c 'import ssl, sys; print(sys.prefix)'", f"{root}/versions/{version}\n")

    def test_rustup_builds_with_the_crate_cache_of_the_host(self):
        # The cache has this crate because mcp-v8 depends on it.
        self.write("src/shop/Cargo.toml", '[package]\nname = "shop"\nedition = "2021"\n[dependencies]\nitoa = "1"\n')
        self.write("src/shop/src/main.rs", 'fn main() { println!("{}", itoa::Buffer::new().format(42)) }\n')
        activation = f"export RUSTUP_HOME={HOME}/.rustup CARGO_HOME={HOME}/.cargo; PATH=$CARGO_HOME/bin:$PATH"
        self.prepare(f"{activation}; cargo generate-lockfile --offline")
        self.follow_doctor(activation)
        self.check_command("cargo run --quiet", "42\n")
