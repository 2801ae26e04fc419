"""Checkpoints for databases.js."""

import sqlite3
import sys
from contextlib import closing


def checkpoint(path: str) -> bool:
    """Moves a database's write-ahead log into its main file. Returns False if a transaction or an error prevents that."""
    try:
        with closing(sqlite3.connect(path, timeout=0)) as connection:
            is_busy, frames, copied_frames = connection.execute("PRAGMA wal_checkpoint(TRUNCATE)").fetchone()
    except sqlite3.Error as error:
        _warn(path, f"{error}; close its connections")
        return False
    if copied_frames < frames:
        _warn(path, "finish or close its cursors and transactions")
    return not is_busy


def _warn(path: str, remedy: str) -> None:
    print(f"{path} may be incomplete without {path}-wal: {remedy}", file=sys.__stderr__, flush=True)
