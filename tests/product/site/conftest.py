import subprocess
import sys

import pytest

from .test_site import ROOT, SITE_URL, SOURCE_URL


@pytest.fixture(scope="session")
def site(tmp_path_factory):
    directory = tmp_path_factory.mktemp("site")
    build = [sys.executable, ROOT / "packaging/site/build.py", directory, "--site-url", SITE_URL, "--source-url", SOURCE_URL]
    subprocess.run(build, check=True)
    return directory / "html"
