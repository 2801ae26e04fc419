"""The files of the npm package that repeat other files. The suite `npm-archives` installs the package."""

import json

from support import ROOT, output_of
from typescript import PACKAGE


def test_embedded_watchdog_is_current():
    assert output_of("node", PACKAGE / "scripts/embed-watchdog.mjs", "--check") == ""


def test_licences_equal_the_repositorys():
    """npm packs neither links nor files outside the package's directory."""
    for name in "LICENSE-APACHE", "LICENSE-MIT":
        assert (PACKAGE / name).read_text() == (ROOT / name).read_text()


def test_root_manifest_describes_the_same_package():
    root = json.loads((ROOT / "package.json").read_text().replace("sdk/typescript/", ""))
    package = json.loads((PACKAGE / "package.json").read_text())
    for conditions in root["exports"].values():
        if isinstance(conditions, dict):
            # Bun does not build a git dependency.
            assert conditions.pop("bun") == conditions["default"].replace("dist/", "src/").replace(".js", ".ts")
    del root["//"], root["private"], root["files"], package["files"], package["type"], package["devDependencies"]
    assert root == package


def test_only_dependencies_are_optional_frameworks():
    package = json.loads((PACKAGE / "package.json").read_text())
    assert not package.keys() & {"dependencies", "optionalDependencies"}
    assert package["peerDependenciesMeta"] == {name: {"optional": True} for name in package["peerDependencies"] if "mcp-v8" not in name}
    assert package["peerDependenciesMeta"].keys() == package["peerDependencies"].keys()
