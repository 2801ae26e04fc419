"""Applies seeded file operations to the working directory. Both sides of a test in test_files.py execute this file."""

import errno
import os
import random
import shutil
import zlib
from pathlib import Path

# The interpreter's own packages have files with these names.
NAMES = ("__init__.py", "core.py", "utils.py", "base.py", "api.py", "tests", "lib", "core", "_core", "io")
DIRECTORIES = 1500
STEPS = 5000


def write(path, mode, text):
    with open(path, mode) as file:
        if mode == "r+":
            file.seek(3)
        return file.write(text)


OPERATIONS = {
    **{mode: lambda path, other, mode=mode: write(path, mode, other) for mode in ("w", "a", "x", "r+")},
    "read": lambda path, _: Path(path).read_text(),
    "truncate": lambda path, other: os.truncate(path, len(other)),
    "mkdir": lambda path, _: os.mkdir(path),
    "makedirs": lambda path, _: os.makedirs(path, exist_ok=True),
    "list": lambda path, _: sorted([entry.name, entry.is_dir(), entry.is_symlink()] for entry in os.scandir(path)),
    "kind": lambda path, _: [os.path.isfile(path) and os.path.getsize(path), os.path.isdir(path), os.path.lexists(path)],
    "unlink": lambda path, _: os.unlink(path),
    "rmdir": lambda path, _: os.rmdir(path),
    "rmtree": lambda path, _: shutil.rmtree(path),
    "rename": os.rename,
    "copy": shutil.copyfile,
    "symlink": lambda path, other: os.symlink(os.path.abspath(path), other),
    "same": os.path.samefile,
}


def run(seed):
    rng = random.Random(seed)
    for number in range(DIRECTORIES):
        os.mkdir(f"d{number}")
        for name in NAMES[0], rng.choice(NAMES):
            write(f"d{number}/{name}", "w", f"{number} {name}")

    def choose_path():
        # Half of the operations meet in a few directories.
        return "/".join([f"d{rng.randrange(rng.choice([20, DIRECTORIES]))}", *rng.choices(NAMES, k=rng.choice([0, 1, 1, 1, 2]))])

    log = []
    for _ in range(STEPS):
        name, path, other = rng.choice(list(OPERATIONS)), choose_path(), choose_path()
        try:
            outcome = OPERATIONS[name](path, other)
        except OSError as error:
            # POSIX leaves open which of several applicable errors `rename` reports.
            outcome = "error" if name == "rename" else errno.errorcode.get(error.errno, "error")
        log.append([name, path, other, outcome])
    return log + [[str(path), path.is_file() and zlib.crc32(path.read_bytes())] for path in sorted(Path().rglob("*"))]
