"""A proxy that checks each request against the OpenAPI document, and loses a response on demand.

`POST /cut` breaks the next response to a write: after the chunk that contains the posted text, or entirely if the text is
empty.
"""

import contextlib
import http.client
import json
import re
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, urlsplit

import jsonschema


def resolve(document, item):
    if "$ref" not in item:
        return item
    *_, section, name = item["$ref"].split("/")
    return document["components"][section][name]


def object_fields(document, schema):
    """Returns the properties of a schema and the names of the required ones."""
    schema = resolve(document, schema)
    properties = dict(schema.get("properties", {}))
    required = set(schema.get("required", ()))
    for keyword, combine in ("allOf", set.union), ("oneOf", set.intersection):
        if parts := [object_fields(document, part) for part in schema.get(keyword, ())]:
            properties |= {name: field for fields, _ in parts for name, field in fields.items()}
            required |= combine(*(names for _, names in parts))
    return properties, required


def violations(document, method, target, body):
    url = urlsplit(target)
    routes = (route for path, route in document["paths"].items() if re.fullmatch(re.sub(r"{\w+}", "[^/]+", path), url.path))
    operation = next(routes, {}).get(method.lower())
    if operation is None:
        yield "unknown operation"
        return
    declared = [resolve(document, parameter) for parameter in operation.get("parameters", ())]
    parameters = {parameter["name"] for parameter in declared if parameter["in"] == "query"}
    yield from (f"unknown parameter {name}" for name in parse_qs(url.query).keys() - parameters)
    if schema := operation.get("requestBody", {}).get("content", {}).get("application/json", {}).get("schema"):
        value = json.loads(body)
        validator = jsonschema.Draft202012Validator({**schema, "components": document["components"]})
        yield from (error.message[:200] for error in validator.iter_errors(value))
        if properties := object_fields(document, schema)[0]:
            yield from (f"unknown field {name}" for name in value.keys() - properties.keys())


class Proxy(ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self, node_url, document):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.node = urlsplit(node_url).netloc
        self.document = document
        self.violations = []
        self.cuts = []


class Handler(BaseHTTPRequestHandler):
    def forward(self):
        proxy = self.server
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.path == "/cut":
            proxy.cuts.append(body)
            self.send_response(204)
            self.end_headers()
            return
        proxy.violations.extend(f"{self.requestline}: {fault}" for fault in violations(proxy.document, self.command, self.path, body))
        cut = proxy.cuts.pop() if proxy.cuts and self.command != "GET" else None
        with contextlib.closing(http.client.HTTPConnection(proxy.node)) as node, contextlib.suppress(ConnectionError):
            node.request(self.command, self.path, body, dict(self.headers))
            response = node.getresponse()
            if cut == b"":
                response.read()
                return
            self.send_response_only(response.status)
            for name, value in response.getheaders():
                if name.lower() != "transfer-encoding":
                    self.send_header(name, value)
            self.end_headers()
            while chunk := response.read1():
                self.wfile.write(chunk)
                if cut and cut in chunk:
                    return

    do_GET = do_POST = do_PUT = do_DELETE = forward

    def log_message(self, *arguments):
        pass
