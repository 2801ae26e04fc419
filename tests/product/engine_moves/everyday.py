"""The sixty everyday sessions, and the rule that judges their values after a move.

`runs` build a session. Its values are its variables, and the results of `probes`, each of which runs on a fork.
`absent` lists the variables that cannot be carried. `named` maps a variable, or a probe's position, to the name in the
notice that explains why it may differ. Any other probe must be equal, or fail because a variable was not carried.
"""

import json
import re
import tomllib
from pathlib import Path

from .descriptions import describe_javascript, describe_python

CASES = {
    name: {"language": language} | case
    for language in ("javascript", "python")
    for name, case in tomllib.loads((Path(__file__).parent / f"everyday_{language}.toml").read_text()).items()
}


class EverydaySession:
    def __init__(self, client, name):
        self.client = client
        self.name = name
        self.case = CASES[name]
        self.language = self.case["language"]

    def create(self):
        for code in self.case["runs"]:
            self.client.result(code, session=self.name, language=self.language)

    def observe(self):
        """Returns each value by its key. It leaves the session alone."""
        heap = self.client.call(f"/api/sessions/{self.name}")["heap"]
        if self.language == "python":
            values = describe_python(self.client, heap)
        else:
            values = describe_javascript(self.client, self.name, heap, " ".join(self.case["runs"]))
        for position, probe in enumerate(self.case["probes"]):
            reply = self.client.run(probe, heap=heap, language=self.language)
            values[f"probe {position}"] = [reply["status"], json.dumps(reply.get("result")), reply.get("error", {}).get("message")]
        return values

    def judge(self, before, after, notice):
        """Returns `equal`, `absent`, `named` or `different` for each key of `before`."""
        names = set(re.findall(r"`([^`]+)`", notice))

        def outcome(key):
            kind, name = key.split(" ", 1)
            if after.get(key) == before[key]:
                return "equal"
            if kind == "probe" and "was not carried" in str(after[key]):
                return "absent"
            if kind != "probe" and key not in after:
                return "absent" if name in names else "different"
            return "named" if self.case.get("named", {}).get(name) in names else "different"

        return {key: outcome(key) for key in before}
