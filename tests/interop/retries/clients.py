"""Programs that make one call with retries. They run unchanged in mcp-v8 and in Node.js."""

import json
from dataclasses import dataclass

from .lossy_host import Fault, Operation

# Only a stalled request should time out, even on a busy machine.
STALL_TIMEOUT_SECS = 4
OTHER_TIMEOUT_SECS = 120
PAYLOAD = "order-17"


@dataclass(frozen=True)
class Client:
    setup: str
    # An expression for a promise of the response's JSON.
    call: str
    has_own_key: bool = False

    def program(self, port: int, operation: Operation) -> str:
        """Returns code that sets `outcome` to the response's id or to the error."""
        timeout_secs = STALL_TIMEOUT_SECS if operation.fault == Fault.STALL else OTHER_TIMEOUT_SECS
        return f"""
            const port = {port}, baseURL = "http://127.0.0.1:{port}", timeout = {timeout_secs * 1000}, payload = "{PAYLOAD}";
            const headers = {json.dumps({"X-Operation": operation.id})};
            {self.setup}
            // Stripe nests errors under its own property names.
            const causeOf = (error) => error.cause ?? error.detail ?? error.exception;
            const explain = (error) => error ? `${{error.code}}: ${{error.message}}; ${{explain(causeOf(error))}}` : "";
            const outcome = await {self.call}.then(({{ id }}) => ({{ id }}), (error) => ({{ error: explain(error) }}));
        """


STRIPE = """
    import Stripe from "stripe";
    const options = { host: "127.0.0.1", port, protocol: "http", timeout, maxNetworkRetries: 2, telemetry: false };
    const pay = (httpClient) => new Stripe("made-up-key", { ...options, httpClient })
      .paymentIntents.create({ amount: 1700, currency: "eur", description: payload }, { headers });
"""
OPENAI = """
    import OpenAI from "openai";
    const openai = new OpenAI({ apiKey: "made-up-key", baseURL, timeout, maxRetries: 2, defaultHeaders: headers });
"""
AXIOS = """
    import axios from "axios";
    import axiosRetry from "axios-retry";
    const client = axios.create({ baseURL, timeout, headers });
    // The default condition does not retry a POST after a timeout.
    axiosRetry(client, { retries: 2, shouldResetTimeout: true, retryDelay: axiosRetry.exponentialDelay, retryCondition: () => true });
"""
NODE_HTTP = """
    import http from "node:http";
    import { Readable } from "node:stream";
    import { json } from "node:stream/consumers";
    async function* chunks() {
      for (const chunk of ["x".repeat(100000), payload]) yield await new Promise((resolve) => setTimeout(resolve, 20, chunk));
    }
    const send = () => new Promise((resolve, reject) => {
      const request = http.request(`${baseURL}/orders`, { method: "POST", headers, timeout }, (response) => resolve(json(response)));
      request.on("error", reject).on("timeout", () => request.destroy(new Error("timed out")));
      Readable.from(chunks()).pipe(request);
    });
"""

CLIENTS = {
    "stripe": Client(STRIPE, "pay()", has_own_key=True),
    "stripe_fetch": Client(STRIPE, "pay(Stripe.createFetchHttpClient())", has_own_key=True),
    "openai": Client(OPENAI, 'openai.chat.completions.create({ model: "made-up", messages: [{ role: "user", content: payload }] })'),
    "openai_multipart": Client(OPENAI, 'openai.files.create({ purpose: "batch", file: new File([payload], "orders.jsonl") })'),
    "axios": Client(AXIOS, 'client.post("/orders", { payload }).then(({ data }) => data)'),
    "axios_multipart": Client(
        f'{AXIOS} const form = new FormData(); form.set("file", new File([payload], "orders.txt"));',
        'client.post("/files", form).then(({ data }) => data)',
    ),
    "http_stream": Client(NODE_HTTP, "send().catch(send).catch(send)"),
}
