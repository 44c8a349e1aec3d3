"""A fake cluster whose nodes answer with their real readers, from logs that a test writes."""

import json
import time
from types import SimpleNamespace

from clussvc.model.security.redaction import Redactor
from clussvc.model.service_log.lines import stamp
from clussvc.monitor.logs.store import Line, StoredLog, store_directory
from clussvc.service.queries.resource_logs import page
from clussvc.service.queries.service_log import answer_log
from tests.cli.fake_access import FakeAccess

HOUR_MS = 3_600_000


class LoggedNodes(FakeAccess):
    """The cluster was formed twenty hours ago, with 10 s between log entries. Lines are dated from then."""

    def __init__(self, directory):
        self.start_ms = (time.time_ns() // 10**9) * 1_000 - 20 * HOUR_MS
        super().__init__()
        self.directory, self.secrets, self.answers = directory, [], []

    def _now_ms(self):
        return self.start_ms + self._index * 10_000

    def inquire(self, question, nodes=()):
        if question.get("topic") not in ("log", "resource-log"):
            return super().inquire(question, nodes)
        asked = [node for node in self.config().nodes.values() if not nodes or node.name in nodes]
        return {node.name: self._answer(node, {**question, "ahead_ms": 0}) for node in asked}

    def _answer(self, node, question):
        if not node.up:
            return {"silent": "it is unreachable"}
        redactor = Redactor(self.secrets)
        if question["topic"] == "log":
            answer = answer_log(self.service_log(node.name), redactor, question)
        else:
            there = SimpleNamespace(
                config=self.config, redactor=lambda: redactor, call_hook=self.call_hook, node_id=lambda: node.id
            )
            answer = page.answer_page(there, self.directory / node.name, question)
        self.answers.append(json.loads(json.dumps({**answer, "ahead_ms": 0})))
        return self.answers[-1]

    def service_log(self, node):
        (self.directory / node).mkdir(exist_ok=True)
        return self.directory / node / "service.log"

    def log(self, node, at_ms, texts, level="info"):
        """Append lines to a node's service log, 1 ms apart."""
        with self.service_log(node).open("a") as file:
            for at, text in enumerate(texts, self.start_ms + at_ms):
                file.write(f"{stamp(at)}000Z {level:<8} a.b {text}\n")

    def rotate(self, node):
        self.service_log(node).replace(self.directory / node / "service.log.1")

    def print(self, node, resource, at_ms, texts):
        """Append lines to the output of a resource, 1 ms apart."""
        directory = store_directory(self.directory / node)
        directory.mkdir(parents=True, exist_ok=True)
        lines = [Line(at, "output", text.encode()) for at, text in enumerate(texts, self.start_ms + at_ms)]
        StoredLog(directory, self.config().resource_named(resource).id).append(lines)

    def time_text(self, at_ms):
        return stamp(self.start_ms + at_ms)[:19]
