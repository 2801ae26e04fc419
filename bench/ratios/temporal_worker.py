"""Runs workflows of ten POST activities, as both worker and client, and prints the workflows per second.

Usage: temporal_worker.py TEMPORAL_ADDRESS ECHO_URL CLIENTS
"""
# The type check runs without Temporal's SDK.
# mypy: disable-error-code="import-not-found", allow-untyped-decorators

import asyncio
import sys
import time
import uuid
from datetime import timedelta

import aiohttp
from temporalio import activity, workflow
from temporalio.client import Client
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

WORKFLOWS_PER_CLIENT = 3
CONNECT_ATTEMPTS_MAX = 100


class Echo:
    def __init__(self, http: aiohttp.ClientSession, url: str) -> None:
        self.http = http
        self.url = url

    @activity.defn
    async def post(self, number: int) -> int:
        async with self.http.post(self.url, data=str(number)) as response:
            return int(await response.text())


@workflow.defn
class TenPosts:
    @workflow.run
    async def run(self) -> int:
        total = 0
        for number in range(10):
            total += await workflow.execute_activity_method(Echo.post, number, start_to_close_timeout=timedelta(minutes=1))
        return total


async def connect(address: str) -> Client:
    for _ in range(CONNECT_ATTEMPTS_MAX):
        try:
            return await Client.connect(address)
        except RuntimeError:
            await asyncio.sleep(0.2)
    sys.exit(f"Temporal is not listening on {address}")


async def run_workflows(client: Client, queue: str, count: int) -> None:
    for _ in range(count):
        if await client.execute_workflow(TenPosts.run, id=uuid.uuid4().hex, task_queue=queue) != sum(range(10)):
            sys.exit("a workflow returned the wrong sum")


async def main(address: str, echo_url: str, clients: int) -> None:
    client, queue, runner = await connect(address), uuid.uuid4().hex, UnsandboxedWorkflowRunner()
    async with (
        aiohttp.ClientSession() as http,
        Worker(client, task_queue=queue, workflows=[TenPosts], activities=[Echo(http, echo_url).post], workflow_runner=runner),
    ):
        await run_workflows(client, queue, 1)
        started = time.perf_counter()
        await asyncio.gather(*(run_workflows(client, queue, WORKFLOWS_PER_CLIENT) for _ in range(clients)))
        print(clients * WORKFLOWS_PER_CLIENT / (time.perf_counter() - started))


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1], sys.argv[2], int(sys.argv[3])))
