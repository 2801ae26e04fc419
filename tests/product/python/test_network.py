"""urllib, requests and httpx follow the network rules and secrets."""

import gzip
import threading
from textwrap import dedent

from tests.harness.testbed import TIMEOUT_SECS, wait_until

from . import fixtures
from .web_server import WebServer

# Each defines `send`, which keeps cookies and follows redirects, and the library's exceptions.
LIBRARIES = {
    "urllib": """
        import urllib.request
        Denied, TimedOut, BadStatus = urllib.error.URLError, TimeoutError, urllib.error.HTTPError
        opener = urllib.request.build_opener(urllib.request.HTTPCookieProcessor())
        def send(url, body=None, headers={}, timeout=None):
            with opener.open(urllib.request.Request(url, body, headers), timeout=timeout) as response:
                return response.read()
    """,
    "requests": """
        import requests
        Denied, TimedOut, BadStatus = requests.ConnectionError, requests.Timeout, requests.HTTPError
        client = requests.Session()
        def send(url, body=None, **options):
            response = client.request("POST" if body else "GET", url, data=body, **options)
            response.raise_for_status()
            return response.content
    """,
    "httpx": """
        import httpx
        Denied, TimedOut, BadStatus = httpx.ConnectError, httpx.ReadTimeout, httpx.HTTPStatusError
        client = httpx.Client(follow_redirects=True, timeout=None)
        def send(url, body=None, **options):
            return client.request("POST" if body else "GET", url, content=body, **options).raise_for_status().content
    """,
    "async httpx": """
        import asyncio, httpx
        Denied, TimedOut, BadStatus = httpx.ConnectError, httpx.ReadTimeout, httpx.HTTPStatusError
        client = httpx.AsyncClient(follow_redirects=True, timeout=None)
        async def generate(parts):
            for part in parts:
                yield part
        def send(url, body=None, **options):
            content = body if isinstance(body, bytes | None) else generate(body)
            return asyncio.run(client.request("POST" if body else "GET", url, content=content, **options)).raise_for_status().content
    """,
}
CHECKS = """
import json, os, unittest
raises = unittest.TestCase().assertRaisesRegex
url, other = input
binary = bytes(range(256)) * 5000
assert send(f"{url}/mirror", binary) == binary
assert send(f"{url}/mirror", iter([b"a\\r\\n", b"0\\r\\n\\r\\n", b"b"])) == b"a\\r\\n0\\r\\n\\r\\nb"
assert send(f"{url}/gzip") == b"text" * 1000
assert send(f"{url}/empty") == b""
echo = json.loads(send(f"{url}/redirect", b"form"))
assert (echo["method"], echo["headers"]["cookie"]) == ("GET", "a=1; b=2"), echo
token = os.environ["API_TOKEN"]
assert json.loads(send(f"{url}/secret", headers={"Authorization": token}))["headers"]["authorization"] == token
raises(BadStatus, "404", send, f"{url}/missing")
raises(TimedOut, "timed out", send, f"{url}/slow", timeout=0.2)
for denied in other, other.replace("http:", "https:"), f"{url}/away":
    raises(Denied, "--allow-net", send, denied)
token
"""


class Network(fixtures.PythonTest):
    def hold(self, path):
        """Delays the responses for a path until the returned event is set."""
        release = threading.Event()
        self.addCleanup(release.set)
        self.web.routes[path] = lambda _: (200, {}, str(release.wait(TIMEOUT_SECS)).encode())
        return release

    def test_libraries(self):
        other = self.enterContext(WebServer())
        base = f"/{self.session}"
        self.hold(f"{base}/slow")
        self.web.routes |= {
            f"{base}/mirror": lambda request: (200, {}, request["body"].encode("latin-1")),
            f"{base}/gzip": (200, {"Content-Encoding": "gzip"}, gzip.compress(b"text" * 1000)),
            f"{base}/empty": (204, {}, b""),
            f"{base}/redirect": (303, [("Location", "echo"), ("Set-Cookie", "a=1"), ("Set-Cookie", "b=2")], b""),
            f"{base}/missing": (404, {}, b"no"),
            f"{base}/away": (302, {"Location": other.url}, b""),
        }
        for name, setup in LIBRARIES.items():
            with self.subTest(name):
                self.assertRegex(self.alice.result(dedent(setup) + CHECKS, input=[self.web.url + base, other.url]), "^mcpv8_API_TOKEN_")
        received = [request["headers"]["authorization"] for request in self.web.requests_to(f"{base}/secret")]
        self.assertEqual(received, [fixtures.SECRET] * len(LIBRARIES))
        self.assertEqual(other.requests, [])

    def test_client_certificates_and_pins_are_refused(self):
        setup = "import httpx, requests, ssl, urllib.request, urllib3\nopen('c', 'w').close()\nurl = 'https://a.invalid/'\n"
        for call in [
            "requests.get(url, cert='c')",
            "httpx.Client(cert='c')",
            "urllib3.PoolManager(assert_fingerprint='00').request('GET', url)",
            "context = ssl.create_default_context(); context.load_cert_chain('c'); urllib.request.urlopen(url, context=context)",
        ]:
            self.assertEqual(self.alice.error(setup + call)["name"], "NotImplementedError", call)

    def test_pandas_reads_a_url_within_the_allowlist(self):
        self.web.routes[f"/{self.session}.csv"] = 200, {"Content-Encoding": "gzip"}, gzip.compress(b"n\n1\n2\n")
        code = f"import pandas; pandas.read_csv('{self.web.url}/{self.session}.csv').n.sum()"
        self.assertEqual(self.alice.result(code), 3)
        self.assertIn("allow_net", self.alice.error(code, allow_net=[])["message"])

    def test_async_requests_are_concurrent(self):
        barrier = threading.Barrier(3, timeout=TIMEOUT_SECS)
        self.web.routes[f"/{self.session}"] = lambda _: (200, {}, str(barrier.wait()).encode())
        code = """
            import asyncio, httpx
            async with httpx.AsyncClient(timeout=None) as client:
                responses = await asyncio.gather(*(client.get(input) for _ in range(3)))
            sorted(response.json() for response in responses)
        """
        self.assertEqual(self.alice.result(dedent(code), input=f"{self.web.url}/{self.session}"), [0, 1, 2])

    def test_a_request_waits_for_approval(self):
        path = f"/approved/{self.session}"
        task = self.alice.task(f"import requests; requests.post('{self.web.url}{path}', data={{'amount': 42}}).json()['body']")
        task.waiting("parked")
        self.assertEqual(self.web.requests_to(path), [])
        self.assertEqual(task.decide(self.admin)["arguments"]["body"], "amount=42")
        self.assertEqual(task.result(), "amount=42")
        self.assertEqual(len(self.web.requests_to(path)), 1)

    def test_a_retry_after_a_lost_response_is_not_sent(self):
        retry = """
            for attempt in range(3):
                try:
                    send(input, b"amount=5", timeout=2)
                except Exception as error:
                    message = str(error)
            message
        """
        for name, library in LIBRARIES.items():
            with self.subTest(name):
                path, code = f"/{fixtures.unique()}", dedent(library) + dedent(retry)
                self.hold(path)
                self.assertIn("nothing was sent", self.alice.result(code, input=self.web.url + path))
                self.assertEqual(len(self.web.requests_to(path)), 1)
                task = self.alice.task(code, input=self.web.url + path)
                self.assertEqual(task.waiting("signals")[0]["name"], "outcome")
                self.assertEqual(len(self.web.requests_to(path)), 2)

    def test_a_retry_after_a_response_that_nothing_waited_for_is_not_sent(self):
        template = """
            import asyncio, contextlib, httpx
            arrived = []
            def pay():
                arrived.append(httpx.post(f"{{input}}/pay", content="5", timeout=None))
            async def pay_async():
                arrived.append(await httpx.AsyncClient(timeout=None).post(f"{{input}}/pay", content="5"))
            with contextlib.suppress(TimeoutError):
                {first}
            await httpx.AsyncClient().get(f"{{input}}/release")
            while not arrived:
                await asyncio.sleep(0.01)
            with contextlib.suppress(httpx.ReadError):
                pay()
        """
        for first, count in [
            ("await asyncio.wait_for(asyncio.to_thread(pay), 1)", 1),
            ("await asyncio.wait_for(asyncio.shield(pay_async()), 1)", 1),
            ("await asyncio.wait([asyncio.create_task(pay_async())], timeout=1)", 1),
            ("task = asyncio.create_task(pay_async()); await asyncio.sleep(1)", 2),
            ("task = asyncio.create_task(pay_async()); await asyncio.wait([task], timeout=1); again = asyncio.gather(task)", 2),
        ]:
            with self.subTest(first):
                path = f"/{fixtures.unique()}"
                release = self.hold(f"{path}/pay")
                self.web.routes[f"{path}/release"] = lambda _, release=release: (release.set(), (200, {}, b""))[1]
                self.alice.result(dedent(template).format(first=first), input=self.web.url + path)
                self.assertEqual(len(self.web.requests_to(f"{path}/pay")), count)

    def test_cancellation_during_a_request_runs_finally(self):
        release = self.hold(f"/{self.session}/held")
        code = """
            import requests
            try:
                requests.post(f"{input}/held")
                sleep("1d")
            finally:
                requests.post(f"{input}/undo")
        """
        task = self.alice.task(dedent(code), input=f"{self.web.url}/{self.session}")
        wait_until("the request", lambda: self.web.requests_to(f"/{self.session}/held"))
        self.alice.call(f"{task.path}/cancel", {})
        release.set()
        self.assertEqual(task.end()["status"], "cancelled")
        self.assertEqual(len(self.web.requests_to(f"/{self.session}/undo")), 1)

    def test_a_session_follows_the_configuration_of_its_node(self):
        def secret(name):
            return f'[secrets.{name}]\nvalue = "{fixtures.SECRET}"\nhosts = ["{self.web.address}"]\n'

        code = "import os; [name for name, value in os.environ.items() if value.startswith('mcpv8_')]"
        with fixtures.PythonNode(config=secret("OLD")) as node:
            self.assertEqual(node.client.result(code, session=self.session), ["OLD"])
            node.configure((), secret("NEW"))
            node.restart()
            self.assertEqual(node.client.result(code, session=self.session), ["NEW"])
            self.assertIn("--allow-commands", node.client.error("os.system('true')", session=self.session)["message"])
            self.assertEqual(node.client.error("tools.shop.pay()", session=self.session)["name"], "ToolError")
