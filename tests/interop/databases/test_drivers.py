"""Ordinary jobs with unchanged drivers. test_commands.py has those with command-line clients."""

import pytest

from . import nodes
from .job_case import check_job, job_variants, load_jobs

VARIANTS = job_variants(load_jobs("drivers.toml"))


@pytest.mark.parametrize(("job", "has_login"), VARIANTS.values(), ids=VARIANTS)
def test_job(job, has_login):
    check_job(job, has_login=has_login, node=nodes.python_node() if job.language == "python" else nodes.javascript_node())
