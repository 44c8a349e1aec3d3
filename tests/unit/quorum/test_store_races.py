"""The races that test a new witness store."""

import sys

from clussvc.linux.threads import in_thread
from clussvc.model.voting.witness import Witness
from clussvc.quorum.devices.stores import preparation


class InstantStore:
    def __init__(self, objects):
        self._objects = objects

    def create(self, name, content, *, repeat_if_late=True):
        entry = [content]
        return self._objects.setdefault(name, entry) is entry

    def read(self, name):
        return self._objects.get(name, [None])[0]

    def discard(self, name):
        return False

    def close(self):
        pass


def test_the_races_end_when_the_store_is_faster_than_the_start_of_a_thread(monkeypatch):
    """A thread pool then starts fewer threads than there are writers, which wait for each other."""
    objects = {}
    monkeypatch.setattr(preparation, "ObjectStore", lambda *_: InstantStore(objects))
    monkeypatch.setattr(preparation, "RACES", preparation.RACES_MIN)
    witness = Witness(path="witness://witness.example", token="0123456789abcdef")
    rounds = 40

    def prepare_repeatedly():
        trials = 0
        for _ in range(rounds):
            objects.clear()
            preparation.prepare_store(witness, "credential", cluster="c", nodes=(), force=True)
            trials += len(objects.keys() - {preparation.IDENTITY})
        return trials

    interval_s = sys.getswitchinterval()
    sys.setswitchinterval(1e-6)
    try:
        assert in_thread("prepare", prepare_repeatedly).result(timeout=60) == rounds * preparation.RACES
    finally:
        sys.setswitchinterval(interval_s)
