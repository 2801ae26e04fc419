"""A website that counts the requests of code, and can hold a response to keep a tool call open."""

import threading
import uuid

from tests.harness.testbed import wait_until

from .local_server import Handler, LocalServer


class Page:
    def __init__(self, url):
        self.url = url
        self.text = f"page {uuid.uuid4().hex}"
        # JavaScript that posts to the page, and has its text as the result.
        self.code = f'await (await fetch("{url}", {{ method: "POST" }})).text()'
        # The headers of each request.
        self.requests = []
        self.released = threading.Event()

    def wait_for_request(self):
        wait_until(f"a request to {self.url}", lambda: self.requests)

    def release(self):
        self.released.set()


class Website(LocalServer):
    def __init__(self):
        super().__init__(_PageHandler)
        self.pages = {}

    def held_page(self, directory="pages"):
        """Adds a page that responds only after `release`."""
        path = f"/{directory}/{uuid.uuid4().hex}"
        self.pages[path] = Page(self.url + path)
        return self.pages[path]

    def page(self, directory="pages"):
        page = self.held_page(directory)
        page.release()
        return page


class _PageHandler(Handler):
    def do_GET(self):
        self.read_body()
        if page := self.server.pages.get(self.path):
            page.requests.append(self.headers)
            page.released.wait()
            self.respond("text/html", page.text)
        else:
            self.send_error(404)

    do_POST = do_GET
