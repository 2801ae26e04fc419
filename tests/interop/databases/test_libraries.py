"""ORMs, query builders and queues, which were chosen before any of them had run."""

import pytest

from . import nodes
from .job_case import check_job, job_variants, load_jobs

VARIANTS = job_variants(load_jobs("libraries.toml"))


@pytest.mark.parametrize(("job", "has_login"), VARIANTS.values(), ids=VARIANTS)
def test_job(job, has_login):
    check_job(job, has_login=has_login, node=nodes.python_node("@default", "*") if job.language == "python" else nodes.javascript_node())
