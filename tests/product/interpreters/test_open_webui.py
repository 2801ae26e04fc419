"""The routes under /open-webui. tests/interop/counterparts/test_open_webui.py runs the real server, with Python."""

import base64
import json
import random
from urllib.parse import quote

import pytest

from .client import BOUNDARY, FORM, Client, form, unique

PNG = "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNkYPhfDwAChwGA60e6kgAAAABJRU5ErkJggg=="
SECRET = "the salaries of 2026"


@pytest.fixture
def chat(api):
    return api.chat(unique(), "chat:1")


def run_js(chat, code):
    return chat.call("POST", "/run/js", {"code": code})


def write(chat, path, content):
    return chat.call("POST", "/files/write", {"path": path, "content": content})


def names(chat, directory="/workspace"):
    return [entry["name"] for entry in chat.call("GET", "/files/list", directory=directory)["entries"]]


def session_names(api):
    return [session["name"] for session in api.call("GET", "/api/sessions", limit=1000)["sessions"]]


def test_only_the_tool_list_and_the_features_are_public(node, chat):
    stranger = Client(node.port).chat("ana", None)
    paths = stranger.call("GET", "/openapi.json")["paths"]
    tools = {operation["operationId"] for methods in paths.values() for operation in methods.values()}
    assert tools == {"run_js", "run_command", "list_files", "read_file", "write_file", "display_file"}
    assert "session" not in json.dumps(paths)
    assert stranger.call("GET", "/api/config") == {"features": {"terminal": False, "notebooks": False, "system": True}}
    for path, methods in {**paths, "/system": ["get"], "/files/view": ["get"], "/openapi.json/../system": ["get"]}.items():
        for method in methods:
            assert stranger.send(method.upper(), path).problem == (401, "unauthorized"), path
    prompt = chat.call("GET", "/system")["prompt"]
    assert all(text in prompt for text in ("run_js: ", "run_command: ", "display_file")), prompt
    assert "run_python" not in prompt


def test_tools_share_variables_and_files(chat):
    assert write(chat, "in/a.txt", "é\n") == {"path": "/workspace/in/a.txt", "size": 3}
    assert run_js(chat, "const text = require('fs').readFileSync('in/a.txt', 'utf8'); 1") == {"text": "Result:\n1", "is_error": False}
    assert "É" in run_js(chat, "text.toUpperCase()")["text"]
    failed = chat.call("POST", "/run/command", {"command": "cp in/a.txt b.txt; echo copied; exit 3", "wait": 5})
    assert failed["is_error"]
    assert all(text in failed["text"] for text in ("Exit code: 3", "copied"))
    assert chat.call("GET", "/files/display", path="b.txt", inline="True") == {"path": "/workspace/b.txt", "exists": True}
    for missing in "c.txt", "in", "b.txt/c":
        assert not chat.call("GET", "/files/display", path=missing)["exists"]
    assert chat.send("POST", "/run/python", {"code": "1"}).json["code"] == "python_off"


def test_a_chart_reaches_the_model_and_is_saved(chat):
    reply = run_js(chat, f"Buffer.from('{PNG}', 'base64')")
    assert reply["images"] == [f"data:image/png;base64,{PNG}"]
    path = reply["text"].rpartition("display_file: ")[2]
    for route in "/files/view", "/files/read", "/files/excerpt":
        image = chat.send("GET", route, path=path)
        assert (image.headers["Content-Type"], image.content) == ("image/png", base64.b64decode(PNG))


def test_the_pane_manages_files(chat):
    assert chat.call("POST", "/files/cwd", {"path": "/workspace/a"})["cwd"] == chat.call("GET", "/files/cwd")["home"] == "/workspace"
    assert chat.call("POST", "/files/mkdir", {"path": "/workspace/in"}) == {"path": "/workspace/in"}
    # This is larger than the limit on other bodies.
    content = random.Random(1).randbytes(1 << 20) * 25
    uploaded = chat.call("POST", "/files/upload", form(("März 100%.bin", content)), FORM, directory="/workspace/in")
    assert uploaded == {"path": "/workspace/in/März 100%.bin", "size": len(content)}
    write(chat, ".hidden/bin", "")
    write(chat, "binary.txt", "")
    move = {"source": "/workspace/in", "destination": "/workspace/out"}
    assert chat.call("POST", "/files/move", move) == move
    assert chat.send("POST", "/files/move", {"source": "binary.txt", "destination": ".hidden/bin"}).problem == (409, "file_conflict")
    [entry] = chat.call("GET", "/files/list", directory="/workspace/out/")["entries"]
    assert (entry["name"], entry["type"], entry["size"]) == ("März 100%.bin", "file", len(content))
    assert chat.send("GET", f"/files/serve{quote(entry['path'])}").content == content

    def search(**query):
        return [result["path"].removeprefix("/workspace/") for result in chat.call("GET", "/files/search", path=".", **query)["results"]]

    assert search(query="BIN") == ["binary.txt", "out/März 100%.bin"]
    assert search(query="bin", show_hidden="true", limit=1) == [".hidden/bin"]
    assert search(type="directory") == ["out"]
    assert chat.call("DELETE", "/files/delete", path="/workspace/out")["type"] == "directory"
    assert names(chat, "/") == [".hidden", "binary.txt"]


def test_only_the_model_gets_a_shortened_text(chat):
    text = "".join(f"line {number}\r\n" for number in range(1, 20_001)) + "end"
    write(chat, "long.txt", text)
    assert chat.call("GET", "/files/read", path="long.txt") == {"path": "/workspace/long.txt", "total_lines": 20_001, "content": text}
    excerpt = chat.call("GET", "/files/excerpt", path="long.txt")["content"]
    assert len(excerpt) < 25_000
    assert "bytes omitted; pass start_line" in excerpt
    assert chat.call("GET", "/files/excerpt", path="long.txt", start_line=2, end_line=3)["content"] == "line 2\r\nline 3\r\n"


def upload(chat, name, content, kind=None):
    return chat.call("POST", "/files/upload", form((name, content), kind=kind), FORM, directory="/workspace")


@pytest.mark.parametrize(
    ("text", "codec", "charset", "is_guessed"),
    [
        ("nom;état\r\nZoé;12 €\r\n", "cp1252", "windows-1252", True),
        ("名前,都市\r\nさくら,東京\r\n", "cp932", "Shift_JIS", True),
        ("id;nom\r\n" * 20_000 + "1;Zoé a déjà payé\r\n", "cp1252", "windows-1252", True),
        ("nom\tétat\r\n", "utf-16", "UTF-16LE", False),
        ("nom;état\r\n", "utf-8-sig", "utf-8", False),
    ],
    ids=["western", "japanese", "late-accent", "utf-16", "marked"],
)
def test_text_is_read_and_saved_in_its_encoding(chat, text, codec, charset, is_guessed):
    upload(chat, "a.csv", text.encode(codec))
    assert chat.call("GET", "/files/read", path="a.csv")["content"] == text
    excerpt = chat.call("GET", "/files/excerpt", path="a.csv", start_line=text.count("\n"))
    assert excerpt["content"] == text.splitlines(keepends=True)[-1]
    assert (f"{charset}, which is a guess" in excerpt.get("note", "")) == is_guessed
    view = chat.send("GET", "/files/view", path="a.csv")
    assert (view.headers["Content-Type"], view.content) == (f"text/csv; charset={charset}", text.encode(codec))
    # The editor uploads its text as text/plain.
    upload(chat, "a.csv", f"{text}end".encode(), "text/plain")
    assert chat.send("GET", "/files/view", path="a.csv").content == f"{text}end".encode(codec)
    upload(chat, "a.csv", f"{text}😀".encode(), "text/plain")
    assert chat.call("GET", "/files/read", path="a.csv")["content"] == f"{text}😀"


def test_an_upload_keeps_its_bytes(chat):
    for name, kind in ("a.csv", "text/csv"), ("a.txt", "text/plain"), ("new.csv", "text/plain"):
        if name != "new.csv":
            upload(chat, name, "Zoé a payé".encode("cp1252"), kind)
        upload(chat, name, "Zoé a payé".encode(), kind)
        assert chat.send("GET", "/files/view", path=name).content == "Zoé a payé".encode()


def test_each_protocol_gives_each_chat_its_session(api):
    person = api.chat(unique(), None)
    [template] = person.call("GET", "/api/v1/terminals/templates")
    assert template["data"]["scope"] == "chat"
    assert person.call("GET", f"/api/v1/terminals/templates/{template['id']}") == template

    def protocols(chat_id):
        # An orchestrator gets a sub-agent's own id in X-Session-Id, and its parent's in the other header.
        yield person.with_headers(("X-Terminal-Context-Id", f"chat:{chat_id}"), ("X-Session-Id", "other"))
        yield person.with_headers(("X-Terminal-Chat-Id", chat_id), ("X-Session-Id", "other"))
        yield person.with_headers(("X-Session-Id", chat_id))

    for chat_id in "ab":
        counts = [run_js(chat, "globalThis.count = (globalThis.count ?? 0) + 1")["text"] for chat in protocols(chat_id)]
        assert counts == ["Result:\n1", "Result:\n2", "Result:\n3"]
    assert person.send("POST", "/files/upload", form(("a", b"1")), FORM).problem == (400, "invalid_request")
    assert person.send("GET", "/files/list", headers=[("X-Session-Id", "")]).problem == (400, "invalid_request")


def test_advice_names_no_argument_that_the_tools_lack(chat):
    background = chat.call("POST", "/run/command", {"command": "sleep 600 &"})["text"]
    assert "Start a server and its client in one command" in background
    large = run_js(chat, "new File([new Uint8Array(2 << 20)], 'large.bin')")["text"]
    assert "ask an operator" in large
    overflow = run_js(chat, "new ArrayBuffer(2 ** 32)")["text"]
    assert "ask an operator" in overflow
    for advice in "keep_processes", "return_files", "raise `":
        assert advice not in background + large + overflow


def test_reading_creates_no_session(api, admin):
    user = unique()
    chat = api.chat(user, "chat:1")
    assert names(chat) == chat.call("GET", "/files/search")["results"] == []
    assert chat.call("GET", "/system")["prompt"]
    assert not chat.call("GET", "/files/display", path="a")["exists"]
    for method, route in ("GET", "/files/read"), ("GET", "/files/view"), ("GET", "/files/search"), ("DELETE", "/files/delete"):
        assert chat.send(method, route, path="AGENTS.md").problem == (404, "file_not_found"), route
    assert chat.send("POST", "/files/move", {"source": "a", "destination": "b"}).problem == (404, "file_not_found")
    assert not any(user in name for name in session_names(admin))
    write(chat, "a", "")
    assert f"open-webui/{user}/chat:1" in session_names(admin)


def test_bad_input_changes_nothing(api, chat):
    chat.call("POST", "/files/upload", form(("latin.txt", b"\xef\xbb\xbfM\xfcller")), FORM, directory="/workspace")
    invalid = (400, "invalid_request")
    assert chat.send("GET", "/files/read", path="latin.txt").problem == (415, "unsupported_media_type")
    assert chat.send("GET", "/files/list", directory="latin.txt").problem == (409, "file_conflict")
    assert chat.send("GET", "/files/view", path="/workspace").problem == (409, "file_conflict")
    assert chat.send("GET", "/files/view").problem == invalid
    assert chat.send("POST", "/run/js", {"command": "1"}).problem == invalid
    assert chat.send("POST", "/run/js", b"{").problem == (400, "invalid_json")
    for lines in {"start_line": 0}, {"start_line": 3, "end_line": 2}, {"end_line": "last"}:
        assert chat.send("GET", "/files/read", path="latin.txt", **lines).problem == invalid
    for path in "..", "../tmp/a", "/workspace/../etc/passwd", "/etc/passwd", "/mnt/projects/a", "a\0b", "a" * 256:
        assert chat.send("GET", "/files/view", path=path).problem == invalid, path
        assert chat.send("POST", "/files/write", {"path": path, "content": ""}).problem == invalid, path
    for path in "directory/", "\ud83d":
        assert chat.send("POST", "/files/write", {"path": path, "content": ""}).problem == invalid
    for root in "", "/", "/workspace":
        assert chat.send("DELETE", "/files/delete", path=root).problem == (409, "file_conflict"), root
    whole = form(("a", b"1"))
    forms = [form(), form(("a", b"1"), ("b", b"2")), form(("a", b"1"), field="other"), form(("..", b"1")), form(("", b"1"))]
    for body in *forms, whole[: whole.rindex(BOUNDARY.encode())], b"":
        assert chat.send("POST", "/files/upload", body, FORM, directory="/workspace").problem == invalid, body
    assert chat.send("POST", "/files/upload", whole, directory="/workspace").problem == invalid
    assert names(chat) == ["latin.txt"]
    assert api.send("GET", "/open-webui/files/list").problem == invalid
    for headers in [("X-User-Id", "ben")], [("X-Terminal-Context-Id", "chat:2")]:
        assert chat.send("GET", "/files/list", headers=headers).problem == invalid
    for user, context in ("", None), ("ana", "c" * 256), ("änne", None):
        assert api.chat(user, context).send("GET", "/files/list").problem == invalid


def test_a_returned_file_can_be_displayed(chat):
    paths = [run_js(chat, f"new File(['{text}'], 'made.csv')")["text"].rpartition("display_file: ")[2] for text in "ab"]
    assert [chat.send("GET", "/files/view", path=path).content for path in paths] == [b"a", b"b"]
    assert all(path.endswith("/made.csv") for path in paths)


def test_a_link_that_leads_nowhere_can_be_deleted(chat):
    run_js(chat, "const fs = require('fs'); fs.symlinkSync('missing', 'dangling'); fs.symlinkSync('loop', 'loop')")
    for path in "dangling", "loop":
        chat.call("DELETE", "/files/delete", path=path)
    assert names(chat) == []
    assert chat.send("DELETE", "/files/delete", path="dangling").problem == (404, "file_not_found")


def test_damaged_forms_are_stored_whole_or_refused(chat):
    content = b"first\r\n--second\r\n"
    whole = form(("a.txt", content))
    for seed in range(60):
        generator = random.Random(seed)
        start = generator.randrange(len(whole))
        body = whole[:start] if seed % 2 else whole[:start] + generator.randbytes(1) + whole[start + 1 :]
        response = chat.send("POST", "/files/upload", body, FORM, directory=str(seed))
        if response.status == 200:
            assert len(chat.send("GET", "/files/view", path=response.json["path"]).content) == len(content), seed
        else:
            assert response.problem == (400, "invalid_request"), seed


def test_nobody_reaches_another_chat(api):
    ana, ben = unique(), unique()
    own = api.chat(ana, "chat:1")
    write(own, "secret.txt", SECRET)
    run_js(own, f"const secret = {SECRET!r}")
    session = f"open-webui/{ana}/chat:1"
    others = [(ben, "chat:1"), (ben, None), (ana, "chat:2"), (ana, None), (f"{ana}/chat:1", None), (ben, f"../{ana}/chat:1")]
    for user, context in others:
        other = api.chat(user, context).with_headers(("X-MCP-Session-Id", session))
        if (user, context) != (ana, None):
            other = other.with_headers(("X-Session-Id", "1"), ("X-Terminal-Chat-Id", "1"))
        reply = other.call("POST", "/run/js", {"code": "[typeof secret]", "session": session}, session=session)
        assert reply["text"] == 'Result:\n["undefined"]'
        assert names(other) == []
        assert other.send("GET", "/files/view", path="secret.txt", session=session).status == 404
    assert own.call("GET", "/files/read", path="secret.txt")["content"] == SECRET


def escapes(target):
    """Spellings of a path under the prefix that a careless router would take for `target`."""
    dots = ["..", "%2e%2e", "%2E.", "%252e%252e", "..;", "./..", "files/../..", "files/serve/../../..", "files/serve/%2e%2e/%2e%2e/%2e%2e"]
    yield from (f"/open-webui/{step}{target}" for step in dots)
    yield from (f"/open-webui{separator}{target[1:]}" for separator in ("/", "//", "/./", "/%2F", "/..%2F", "/..%5C", "/..\\", "/;/"))


def check_only_the_protocol_is_reachable(api, admin, owner):
    write(api.chat("ana", "chat:1"), "secret.txt", SECRET)
    file = f"/api/sessions/{quote('open-webui/ana/chat:1', safe='')}/files/secret.txt?owner=open-webui:{owner}/ana"
    assert admin.send("GET", file).content == SECRET.encode()
    ben = api.with_headers(("X-User-Id", "ben"), ("Accept", "text/html"))
    requests = [("GET", target) for target in (file, "/api/sessions", "/metrics", "/ui/", "/")]
    requests += [("POST", target) for target in ("/api/exec", "/mcp", "/message?sessionId=1", "/dify/v1/sandbox/run")]
    for method, target in requests:
        for path in escapes(target):
            response = ben.send(method, path, {"code": "1"} if method == "POST" else None)
            assert response.json["code"] in ("not_found", "invalid_request", "method_not_allowed"), path
    for unsupported in "", "/", "/execute", "/ports", "/proxy/80/", "/skills", "/notebooks", "/files/matches", "/api/v1/policies":
        assert ben.send("GET", f"/open-webui{unsupported}").problem == (404, "not_found"), unsupported


def test_nothing_else_is_under_the_prefix(api, admin):
    check_only_the_protocol_is_reachable(api, admin, "application")


def test_nothing_else_is_under_a_prefix_that_the_public_url_has(start_node):
    api = start_node('public-url = "https://example.com/open-webui"')
    check_only_the_protocol_is_reachable(api, api, "admin")


def test_a_query_cannot_choose_the_owner(admin, api):
    write(api.chat("ana", "chat:1"), "secret.txt", SECRET)
    for query in "owner=application", "%6Fwner=application", "owner=application&owner=admin", "owner=open-webui:application/ana":
        response = admin.chat("ana", "chat:1").send("GET", f"/files/view?path=secret.txt&{query}")
        assert response.status in (400, 404), query
    assert admin.chat("ana", None).send("POST", "/run/js", {"code": "1"}, owner="application").problem == (400, "invalid_request")


def test_served_files_cannot_run_scripts(chat):
    for name in "page.html", "drawing.svg", "page.xhtml", "page":
        write(chat, name, "<script>alert(1)</script>")
        routes = f"/files/serve/workspace/{name}", f"/files/view?path={name}&preview=true", f"/files/read?path={name}"
        for response in [chat.send("GET", route) for route in routes]:
            assert response.status == 200
            assert response.headers.get_all("Content-Security-Policy") == ["sandbox"]
            assert (response.headers["X-Content-Type-Options"], response.headers["Cache-Control"]) == ("nosniff", "no-store")


def test_the_table_sets_an_expiry_and_withholds_images(start_node):
    api = start_node("[open-webui]\nidle-secs = 86400\nsend-images = false")
    reply = run_js(api.chat("ana", None), f"Buffer.from('{PNG}', 'base64')")
    assert "images" not in reply
    path = reply["text"].rpartition("display_file: ")[2]
    assert api.chat("ana", None).send("GET", "/files/excerpt", path=path).problem == (415, "unsupported_media_type")
    write(api.chat("ben", None), "a", "")
    api.chat("cy", None).call("POST", "/files/mkdir", {"path": "a"})
    for user in "ana", "ben", "cy":
        assert api.call("GET", f"/api/sessions/open-webui%2F{user}", owner=f"open-webui:admin/{user}")["idle_secs"] == 86400
    assert "run_command" not in json.dumps(api.call("GET", "/open-webui/openapi.json"))
