"""A node that only resumes waiting tasks restores their template once."""

import unittest

from .fixtures import PythonNode


class WakeUps(unittest.TestCase):
    def test_the_template_stays_mapped_after_a_restart(self):
        node = self.enterContext(PythonNode(config="task-park-ms = 100"))
        task = node.client.task("total = 0\nfor turn in range(4):\n    total += signal(f'vote{turn}')\ntotal")
        task.waiting("parked")
        node.restart()
        for turn in range(4):
            node.wait_until("the next wait", lambda name=f"vote{turn}": name in str(task.waiting("signals")))
            task.waiting("parked")
            task.signal(f"vote{turn}", turn)
        self.assertEqual(task.result(), 6)
        self.assertEqual(node.log().count("restored a template for a descendant"), 1)
