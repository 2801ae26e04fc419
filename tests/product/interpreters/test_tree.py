"""Creating directories and moving files through our own API."""

import pytest

from .client import Client, unique


@pytest.fixture
def name():
    return unique()


@pytest.fixture
def session(api, name):
    return Client(api.port, api.headers, f"/api/sessions/{name}")


def tree(session):
    return [entry["name"] for entry in session.call("GET", "/files", recursive="true")["entries"]]


def move(session, source, destination, headers=(), **fields):
    return session.send("POST", "/move", {"source": source, "destination": destination, **fields}, headers)


def test_a_directory_is_created_once(session):
    session.call("PUT", "/directories/a/b")
    session.call("PUT", "/files/a/b/c", b"kept")
    session.call("PUT", "/directories/%2Fworkspace%2Fa/b")
    for path in "a/b/c", "a/b/c/d":
        assert session.send("PUT", f"/directories/{path}").problem == (409, "file_conflict")
    assert session.send("PUT", "/directories/a/../d").problem == (400, "invalid_request")
    assert session.send("PUT", "/directories/d", headers=[("If-None-Match", "*")]).problem == (400, "invalid_request")
    assert tree(session) == ["a", "a/b", "a/b/c"]


def test_a_move_keeps_the_contents_and_can_be_retried(api, name, session):
    session.call("PUT", "/files/in/a", b"one")
    api.run("require('fs').renameSync = null; const fd = require('fs').openSync('in/a', 'a')", session=name)
    for _ in range(2):
        assert move(session, "in", "/workspace/x/out", [("Idempotency-Key", "once")]).status == 204
    api.run("require('fs').writeSync(fd, ' two')", session=name)
    assert tree(session) == ["x", "x/out", "x/out/a"]
    assert move(session, "x/out/a", "/tmp/a").status == 204
    session.call("PUT", "/files/b", b"old")
    assert move(session, "/tmp/a", "b", overwrite=True).status == 204
    assert move(session, "b", "b", overwrite=True).status == 204
    assert session.send("GET", "/files/b").content == b"one two"


def test_a_refused_move_changes_nothing(session):
    assert move(session, "a", "b").problem == (404, "session_not_found")
    for path in "a", "b", "d/c":
        session.call("PUT", f"/files/{path}", path.encode())
    before = session.call("GET", "")["heap"]
    for source, destination, overwrite, errno in [
        ("missing", "new/a", False, "ENOENT"),
        ("a/b", "new/a", False, "ENOTDIR"),
        ("a", "b", False, "EEXIST"),
        ("a", "d", False, "EEXIST"),
        ("a", "d", True, "EISDIR"),
        ("a", "b/c", True, "ENOTDIR"),
        ("d", "a", True, "ENOTDIR"),
        ("d", "d/e/f", True, "EINVAL"),
        ("/workspace", "/tmp/all", True, "EBUSY"),
        ("/tmp", "tmp", True, "EBUSY"),
        ("a", "../b", True, "EINVAL"),
    ]:
        assert move(session, source, destination, overwrite=overwrite).json["errno"] == errno, (source, destination)
    assert '"missing"' in move(session, "missing", "c").json["detail"]
    assert session.call("GET", "")["heap"] == before


def test_a_move_destroys_nothing_that_it_does_not_name(api, name, session):
    code = """
        const { DatabaseSync } = require("node:sqlite");
        const fs = require("node:fs");
        const open = (path) => new DatabaseSync(path).exec("pragma journal_mode = wal; create table t (n)");
        open("a.db"); open("other.db");
        fs.writeFileSync("z.db-wal", "unrelated"); fs.mkdirSync("y.db-wal");
        fs.writeFileSync("f", "kept"); fs.symlinkSync("f", "link"); fs.symlinkSync("link", "chain"); fs.symlinkSync(".", "here")"""
    assert api.run(code, session=name)["status"] == "completed"
    before = session.call("GET", "")["heap"]
    for source, destination, overwrite, errno in [
        ("a.db", "z.db", False, "EEXIST"),
        ("a.db", "z.db", True, "EEXIST"),
        ("a.db", "y.db", True, "EEXIST"),
        ("a.db", "a.db-wal", True, "EINVAL"),
        ("a.db", "here/a.db-wal", True, "EINVAL"),
        ("link", "f", True, "EINVAL"),
        ("chain", "here/f", True, "EINVAL"),
    ]:
        assert move(session, source, destination, overwrite=overwrite).json["errno"] == errno, (source, destination)
    for source, destination in ("f", "directory/"), ("f", "\ud83d"), ("\ud83d", "g"):
        assert move(session, source, destination).problem == (400, "invalid_request")
    assert session.call("GET", "")["heap"] == before
    assert move(session, "a.db", "other.db", overwrite=True).status == 204


def test_a_database_moves_with_its_log(api, name, session):
    code = """
        const { DatabaseSync } = require("node:sqlite");
        const db = new DatabaseSync("a.db");
        db.exec("pragma journal_mode = wal; create table t (n); insert into t values (42)")"""
    api.run(code, session=name)
    session.call("PUT", "/files/notes", b"")
    session.call("PUT", "/files/notes-wal", b"not a log")
    for source, destination in ("a.db", "data/b.db"), ("notes", "data/notes"):
        assert move(session, source, destination).status == 204
    assert api.run("new DatabaseSync('data/b.db').prepare('select n from t').get().n", session=name).get("result") == 42
    assert "notes-wal" in tree(session)
