"""Real wheels from PyPI for the tests' package index."""

import os
import subprocess
from pathlib import Path

from .fixture_cache import CACHE_ROOT, cache_key, create_once
from .pyodide_fixture import PypiWheel, download_from_pypi

WHEELS = (
    PypiWheel("defusedxml", "0.7.1", "a352e7e428770286cc899e2542b6cdaedb2b4953ff269a210103ec58f6198a61"),
    PypiWheel("fpdf2", "2.9.1", "439b5b4cdf6db032832dfb052a3ffaf9de26ea4aaffb920a5a56cafad9ccde57"),
    PypiWheel("iniconfig", "2.3.0", "f631c04d2c48c52b84d0d0549c99ff3859c98df65b3101406327ecc7d53fbf12"),
    PypiWheel("jinja2", "3.1.6", "85ece4451f492d0c13c5dd7c13a64681a86afae63a5f347908daf103ce6d2f67"),
    PypiWheel("narwhals", "2.18.1", "a0a8bb80205323851338888ba3a12b4f65d352362c8a94be591244faf36504ad"),
    PypiWheel("networkx", "3.6.1", "d47fbf302e7d9cbbb9e2555a0d267983d2aa476bac30e90dfbe5669bd57f3762"),
    PypiWheel("plotly", "7.3.0", "b8f1723ead232c788fd26f1d49d2635d99f0040fc3b4a2544c4d90c490af6e95"),
    PypiWheel("pluggy", "1.6.0", "e920276dd6813095e9377c0bc5566d94c932c33b27a3e3945d8389c374dd4746"),
    PypiWheel("pygments", "2.20.0", "81a9e26dd42fd28a23a2d169d86d7ac03b46e2f8b59ed4698fb4785f946d0176"),
    PypiWheel("pypdf", "7.4.2", "50c057d2928b337757944aff50d9da4f72666381f9f94f3684f490f1380bd3f7"),
    PypiWheel("pytest", "9.0.2", "711ffd45bf766d5264d487b917733b453d917afd2b0ad65223959f59089f875b"),
    PypiWheel("python-docx", "1.2.0", "3fd478f3250fbbbfd3b94fe1e985955737c145627498896a8a6bf81f4baf66c7"),
    PypiWheel("python-pptx", "1.0.2", "160838e0b8565a8b1f67947675886e9fea18aa5e795db7ae531606d68e785cba"),
    PypiWheel("reportlab", "5.2.0", "f4a845887546f3df3fe67b5efc48742daa3bf5540a756921e1e3253f0cd70629"),
    PypiWheel("seaborn", "0.13.2", "636f8336facf092165e27924f223d3c62ca560b1f2bb5dff7ab7fad265361987"),
    PypiWheel("tabulate", "0.10.0", "f0b0622e567335c8fabaaa659f1b33bcb6ddfe2e496071b743aa113f8774f2d3"),
    PypiWheel("tqdm", "4.67.3", "ee1e4c0e59148062281c49d80b25b67771a127c85fc9676d3be5f243206826bf"),
    PypiWheel("xlsxwriter", "3.3.8", "a7c8cf88c9037346e01d669fafed2af75b9def42d562b51cefa58eff39921475"),
)
# The newer version needs a Pillow that Pyodide lacks. pip downloads only one version of a package at a time.
OLDER_REPORTLAB = PypiWheel("reportlab", "4.5.1", "06fce8cb56c83307cfa4909cdf4e6a2ddbb44e5d6ef4d2edca896d7e9769f091")
MARKUPSAFE_SOURCE = "markupsafe==3.0.3 --hash=sha256:722695808f4b6457b320fdc131280796bdceb04ab50fe1795cd540799ebe1698"


def build_markupsafe(directory: Path) -> None:
    """Only Pyodide's CDN has a WebAssembly wheel. Without a compiler, MarkupSafe builds its pure-Python variant."""
    command = ["python3", "-m", "pip", "wheel", "--quiet", "--no-cache-dir", "--no-binary=markupsafe", "--requirement=/dev/stdin"]
    subprocess.run(command, input=MARKUPSAFE_SOURCE, text=True, cwd=directory, env=os.environ | {"CC": "false"}, check=True)


def index_fixture() -> Path:
    def download(directory: Path) -> None:
        download_from_pypi(WHEELS, directory)
        download_from_pypi([OLDER_REPORTLAB], directory)
        build_markupsafe(directory)

    return create_once(CACHE_ROOT / "python" / f"index-{cache_key(Path(__file__))}", download)
