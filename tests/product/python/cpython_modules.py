"""The modules of CPython's tests that test_cpython.py runs."""

import re

# Left out: sockets and what builds on them, and the tests of asyncio that bring their own event loop.
GROUPS = {
    "language": "generators coroutines grammar patma except_star scope dict float weakset contextlib fstring format int complex",
    "numbers": "math cmath decimal fractions statistics random struct array",
    "collections": "collections dataclasses enum functools heapq bisect itertools operator copy graphlib queue",
    "text": "re string textwrap difflib pprint shlex fnmatch unicodedata codecs base64 binascii gettext",
    "formats": "json csv configparser tomllib pickle plistlib xml_etree_c minidom htmlparser urlparse ipaddress mimetypes uuid",
    "dates": "datetime time strftime strptime calendar zoneinfo sched locale _locale",
    "archives": "zipfile tarfile gzip bz2 lzma zlib zstd",
    "files": "io fileio os posix pathlib posixpath glob tempfile shutil stat filecmp fileinput mmap",
    "services": "logging sqlite3 hashlib hmac secrets argparse getpass platform warnings timeit",
    "processes": "subprocess atexit signal threading_local context",
}
PACKAGES = {
    "asyncio": "locks queues taskgroups timeouts waitfor threads staggered futures2",
    "concurrent_futures": "future thread_pool wait as_completed",
}
ALL_MODULES = [
    *(f"test_{name}" for names in GROUPS.values() for name in names.split()),
    *(f"test_{package}.test_{name}" for package, names in PACKAGES.items() for name in names.split()),
    # test_atexit runs this module in another process.
    "_test_atexit",
]
# Each takes more than 8 s in a session.
SLOW_TESTS = ["test_many_expressions", "test_issue_89047", "test_find_does_not_access_beyond_buffer"]
SLOW_TESTS += [r"test_option_regex_\w*does_not_backtrack"]
# CPython 3.14.2 uses freed memory in these, so their outcome is a matter of chance on both sides.
UNSTABLE_TESTS = [r"test_\w+_concurrent_mutation_in_call", "test_findtext_with_mutating_non_none_text"]
EXCLUDED_TESTS = re.compile(rf"\.({'|'.join(SLOW_TESTS + UNSTABLE_TESTS)})$")
