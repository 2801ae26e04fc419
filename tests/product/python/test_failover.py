"""A task that is blocked inside synchronous Python survives the loss of all nodes."""

from .fixtures import PythonTest, shared_cluster, unique

# The call waits below C frames: sorted(), a generator and a cache. A replay would send the first request again.
PROGRAM = """
import functools, urllib.request, uuid

token = uuid.uuid4().hex
urllib.request.urlopen(f"{input['url']}/before/{token}").read()
visited = []

@functools.cache
def rank(amount):
    visited.append(amount)
    if amount == 20:
        visited.append(tools.shop.pay(invoice=f"{input['invoice']}-{token}"))
    return -amount

def ranked():
    try:
        yield from sorted([10, 20, 30], key=rank)
    finally:
        urllib.request.urlopen(f"{input['url']}/after/{token}").read()

{"order": list(ranked()), "visited": visited, "token": token}
"""


class FailoverTests(PythonTest):
    def test_an_approved_call_is_sent_once_after_all_nodes_are_killed(self):
        cluster = shared_cluster()
        first, second, third = cluster.clients
        invoice = unique("invoice")

        def payments():
            return [call for call in cluster.tool_calls() if invoice in call]

        task = first.task(PROGRAM, session=self.session, input={"url": f"{self.web.url}/{invoice}", "invoice": invoice})
        [approval] = task.waiting("approvals")
        task.waiting("parked")
        cluster.kill()
        cluster.start()
        self.assertEqual(payments(), [])

        self.assertEqual(task.decide(second)["approval_id"], approval["approval_id"])
        token = approval["arguments"]["invoice"].rpartition("-")[2]
        visited = [10, 20, {"done": "pay"}, 30]
        self.assertEqual(task.result(), {"order": [30, 20, 10], "visited": visited, "token": token})

        cluster.kill()
        cluster.start()
        self.assertEqual(third.result("rank(20), visited", session=self.session), [-20, visited])
        self.assertEqual(payments(), [f'pay {{"invoice": "{invoice}-{token}"}}'])
        paths = [request["path"] for request in self.web.requests_to(f"/{invoice}")]
        self.assertEqual(paths, [f"/{invoice}/before/{token}", f"/{invoice}/after/{token}"])
