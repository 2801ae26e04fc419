"""Gives a built site its search: search_worker.js, the npm packages that it imports, and each section's weight and keywords."""

import json
import shutil
import subprocess
import sys
import tomllib
from fnmatch import fnmatch
from pathlib import Path

CONFIG = Path(__file__).resolve().parent
# The files of npm packages that the site serves beside the worker.
LIBRARIES = {
    "minisearch/dist/es/index.js": "minisearch.js",
    "minisearch/LICENSE.txt": "minisearch.LICENSE",
    "stemmer/index.js": "stemmer.js",
    "stemmer/license": "stemmer.LICENSE",
}


def install_worker(site: Path, packages: Path) -> None:
    if not shutil.which("npm"):
        sys.exit("the site's search needs npm; install the Debian package npm")
    packages.mkdir(exist_ok=True)
    for name in "package.json", "package-lock.json":
        shutil.copy(CONFIG / name, packages)
    install = ["npm", "ci", "--loglevel=error", "--prefer-offline", "--ignore-scripts", "--no-audit", "--no-fund", "--no-update-notifier"]
    if subprocess.run(install, cwd=packages, stdout=subprocess.DEVNULL, check=False).returncode:
        sys.exit("installing the search library failed; see the output above, and check `npm config get registry`")
    [worker] = site.glob("assets/javascripts/workers/search.*.js")
    shutil.copy(CONFIG / "search_worker.js", worker)
    for source, name in LIBRARIES.items():
        shutil.copy(packages / "node_modules" / source, worker.with_name(name))


def annotate_index(site: Path) -> None:
    settings = tomllib.loads((CONFIG / "search.toml").read_text())
    keywords = settings["keywords"]
    file = site / "search.json"
    index = json.loads(file.read_text())
    for section in index["items"]:
        page, separator, anchor = section["location"].partition("#")
        page = page.rstrip("/") or "index"
        section["weight"] = next((weight for pattern, weight in settings["weights"].items() if fnmatch(page, pattern)), 1)
        section["keywords"] = keywords.pop(page + separator + anchor, "")
    if keywords:
        sys.exit(f"packaging/site/search.toml has keywords for sections that do not exist: {', '.join(keywords)}")
    file.write_text(json.dumps(index, separators=(",", ":")))
