"""Code that expects threads or timers gets the native result, an error or a warning."""

from textwrap import dedent

from .fixtures import PythonTest

IMPORTS = "import asyncio, multiprocessing.pool, os, queue, signal, threading, time, unittest\nfrom concurrent.futures import *\n"


class ThreadWaits(PythonTest):
    def reply(self, code):
        return self.alice.run(IMPORTS + dedent(code), timeout_ms=30_000)

    def assert_quiet_result(self, code, expected):
        reply = self.reply(code)
        self.assertEqual((reply.get("result"), reply.get("error"), reply.get("warnings", [])), (expected, None, []))

    def test_select_without_descriptors_waits(self):
        for call in "select.select([], [], [], 0.2)", "select.poll().poll(200)":
            self.assert_quiet_result(f"import select; start = time.monotonic(); {call}; time.monotonic() - start >= 0.19", True)

    def test_asyncio_times_out_a_wait_for_a_pool(self):
        code = """
            def slow():
                return asyncio.wrap_future(ThreadPoolExecutor().submit(lambda: time.sleep(0.3) or "done"))
            outcomes = await asyncio.gather(asyncio.wait_for(slow(), 0.05), return_exceptions=True)
            [type(outcomes[0]).__name__, await asyncio.wait_for(slow(), 20)]"""
        self.assert_quiet_result(code, ["TimeoutError", "done"])

    def test_differences_warn(self):
        pool = "pool = ThreadPoolExecutor(1); slow = pool.submit(time.sleep, 0.2)\n"
        for code, warning in (
            (f"{pool}slow.result(timeout=0.05)", "longer than its timeout"),
            (f"{pool}slow.exception(0.05)", "longer than its timeout"),
            (f"{pool}wait([slow], timeout=0.05);", "longer than its timeout"),
            (f"{pool}list(as_completed({{slow: 1}}, 0.05));", "longer than its timeout"),
            ("list(ProcessPoolExecutor().map(time.sleep, [0.2], timeout=0.05))", "longer than its timeout"),
            ("multiprocessing.Pool().apply_async(time.sleep, [0.2]).get(0.05)", "longer than its timeout"),
            (f"{pool}slow.cancel()", "Cancelling the calls"),
            (f"{pool}pool.shutdown(cancel_futures=True)", "Cancelling the calls"),
            ("ThreadPoolExecutor().submit(queue.Queue().get);", "would never end"),
            ("ThreadPoolExecutor().submit(queue.Queue().get, timeout=0.05);", "timed out while it waited"),
            ("time.process_time(); time.sleep(0.01); time.process_time()", "measures elapsed time"),
            ("pool = ThreadPoolExecutor(1); pool.submit(time.sleep, 0.2); pool.submit(int).result(0.05)", "longer than its timeout"),
            ("os.times();", "does not measure"),
            ("import subprocess; subprocess.run(['python', '-c', 'import os; os.getpid()']);", "process ids of its caller"),
            ("ProcessPoolExecutor().submit(lambda: os.getpid());", "process ids of its caller"),
            ("os.putenv('A', 'b')", "Change os.environ"),
        ):
            with self.subTest(code):
                reply = self.reply(code)
                self.assertEqual(reply["status"], "completed", reply)
                self.assertIn(warning, str(reply.get("warnings")))

    def test_ordinary_use_does_not_warn(self):
        code = """
            os.environ["A"] = "b"
            ThreadPoolExecutor().submit(lambda: os.getpid())
            start = time.process_time()
            with ThreadPoolExecutor() as pool:
                futures = [pool.submit(abs, -1)]
                values = [*pool.map(abs, [-2], timeout=20), *(future.result(20) for future in as_completed(futures, timeout=20))]
            time.process_time() - start
            [values, threading.Event().wait(0.01)]
        """
        self.assert_quiet_result(code, [[2, 1], False])

    def test_endless_waits_and_missing_timers_name_the_cause(self):
        for code, cause in (
            ("queue.Queue().get()", "would never end"),
            ("queue.SimpleQueue().get()", "would never end"),
            ("q = queue.Queue(1); q.put(1); q.put(2)", "would never end"),
            ("q = queue.Queue(); q.put(1); q.join()", "would never end"),
            ("threading.Barrier(2).wait()", "would never end"),
            ("threading.Semaphore(0).acquire()", "would never end"),
            ("Future().result()", "would never end"),
            ("lock = threading.Lock()\nwith lock: ThreadPoolExecutor().submit(lock.acquire).result()", "would never end"),
            ("signal.pause()", "receives no signals"),
            ("signal.alarm(1)", "no timer signals"),
            ("signal.setitimer(signal.ITIMER_REAL, 1)", "no timer signals"),
            ("async def again(): asyncio.run(again())\nasyncio.run(again())", "nested more than"),
        ):
            with self.subTest(code):
                self.assertIn(cause, self.reply(code)["error"]["message"])

    def test_a_call_that_polls_forever_names_the_cause_before_the_time_limit(self):
        code = "stop = threading.Event()\ndef work():\n    while not stop.wait(0.01): pass\nThreadPoolExecutor().submit(work)\nstop.set()"
        reply = self.alice.run(IMPORTS + code, timeout_ms=5000)
        self.assertEqual(reply["error"]["code"], "timeout")
        self.assertIn("The sandbox has no threads", reply["output"])

    def test_calls_complete_in_the_order_that_threads_would_give(self):
        code = """
            def orders(pool):
                def submit():
                    return [pool.submit(time.sleep, secs) for secs in (1, 0)]
                futures = submit()
                yield [futures.index(future) for future in as_completed(futures)]
                futures = submit()
                yield futures[0] in wait(futures, return_when=FIRST_COMPLETED).done
            [list(orders(ThreadPoolExecutor(count))) for count in (1, 2)]
        """
        self.assert_quiet_result(code, [[[0, 1], True], [[1, 0], False]])

    def test_locks_keep_the_executor_calls_of_several_tasks_apart(self):
        code = """
            async def count(lock):
                total = 0
                def add():
                    nonlocal total
                    with lock:
                        before = total
                        time.sleep(0.01)
                        total = before + 1
                await asyncio.gather(*(asyncio.to_thread(add) for _ in range(4)))
                return total
            locks = threading.Lock(), threading.RLock(), threading.Semaphore(), threading.Condition()
            with locks[1], locks[1], locks[3]:
                locks[3].wait(0.01)
            [[await count(lock) for lock in locks], isinstance(locks[0], threading.Lock)]
        """
        self.assert_quiet_result(code, [[4, 4, 4, 4], True])

    def test_timers_with_one_deadline_fire_together(self):
        code = """
            loop, seen = asyncio.get_running_loop(), []
            deadline, woken = loop.time() + 0.5, asyncio.Event()
            loop.call_at(deadline, woken.set)
            timers = [loop.call_at(deadline, seen.append, number) for number in range(4)]
            timers[1].cancel()
            await woken.wait()
            sorted(seen)
        """
        self.assert_quiet_result(code, [0, 2, 3])

    def test_a_task_can_end_a_wait(self):
        code = """
            items = queue.Queue()
            async def produce():
                await asyncio.sleep(0.05)
                items.put(7)
            await asyncio.gather(asyncio.to_thread(items.get), produce())
        """
        self.assert_quiet_result(code, [7, None])

    def test_a_timeout_ends_the_wait_for_an_executor(self):
        for call in "asyncio.to_thread(time.sleep, 0.5)", "asyncio.get_running_loop().run_in_executor(None, time.sleep, 0.5)":
            with self.subTest(call):
                self.assertEqual(self.reply(f"await asyncio.wait_for({call}, 0.05)")["error"]["name"], "TimeoutError")

    def test_executor_calls_take_turns_and_finish_unawaited(self):
        code = """
            lock, done = threading.Lock(), []
            def work(number):
                with lock:
                    time.sleep(0.02)
                done.append(number)
            async def main():
                for number in range(3):
                    asyncio.get_running_loop().run_in_executor(None, work, number)
            asyncio.run(main())
            for number in 3, 4:
                asyncio.get_running_loop().run_in_executor(None, work, number)
            done
        """
        self.assert_quiet_result(code, [0, 1, 2, 3, 4])

    def test_run_forever_and_asynchronous_test_cases(self):
        code = """
            loop, seen = asyncio.get_event_loop(), []
            loop.call_later(0.02, seen.append, 1)
            loop.call_later(0.05, loop.stop)
            loop.run_forever()
            class Case(unittest.IsolatedAsyncioTestCase):
                async def runTest(self):
                    seen.append(await asyncio.sleep(0, 2))
            [Case().run().wasSuccessful(), seen]
        """
        self.assert_quiet_result(code, [True, [1, 2]])
