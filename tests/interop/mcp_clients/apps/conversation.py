"""One launch of a client, in which the test plays the model.

    with Conversation(app) as model:
        reply = model.call("run_js", code="1 + 2")
"""

import contextlib
import json
import queue

from ..local_server import Handler, LocalServer


class ModelServer(LocalServer):
    """Queues each request for a turn, and responds with the next item of `responses`."""

    def __init__(self, api):
        super().__init__(_ModelHandler)
        self.api = api
        self.requests = queue.SimpleQueue()
        self.responses = queue.SimpleQueue()


class _ModelHandler(Handler):
    def do_POST(self):
        request = json.loads(self.read_body())
        if self.server.api.is_turn(request):
            self.server.requests.put(request)
            self.respond("text/event-stream", self.server.responses.get())
        else:
            # Clients manage without their other requests, such as token counts.
            self.send_error(404)


class Conversation(contextlib.ExitStack):
    def __init__(self, app, *flags):
        super().__init__()
        self._api = app.api
        self._model = self.enter_context(ModelServer(app.api))
        self.client = app.headless(self._model.url, *flags)

    def __enter__(self):
        with contextlib.ExitStack() as on_failure:
            on_failure.push(self)
            self.enter_context(self.client)
            self.first_request = json.dumps(self._next_request(), ensure_ascii=False)
            self.push(self._finish_unless_failed)
            on_failure.pop_all()
        return self

    def call(self, tool, **arguments):
        self.start_call(tool, **arguments)
        return self.reply()

    def start_call(self, tool, **arguments):
        self._model.responses.put(self._api.call(tool, arguments))

    def reply(self):
        return self._api.last_reply(self._next_request())

    def finish(self):
        """Ends the model's turn, after which the client exits."""
        self._model.responses.put(self._api.say("Done."))
        assert self.client.process.wait(self.client.timeout_secs) == 0, f"{self.client.name} failed"

    def _finish_unless_failed(self, _type, error, _traceback):
        if not error:
            self.finish()

    def _next_request(self):
        self.client.wait_until("a request to the model", self._model.requests.qsize)
        return self._model.requests.get()
