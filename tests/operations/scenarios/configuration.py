"""An apply and an undo of two steps, because they delete a parallel group."""

from clussvc import api
from clussvc.admin.document import document_of
from clussvc.api.support.arguments import assigned
from clussvc.model.records import Selection
from tests.cli.fake_access import FIRST_TYPES, FakeAccess
from tests.operations.harness import Scenario

PARALLEL_GROUP = [
    api.group.create("WEB"),
    api.group.set_properties("WEB", [assigned("GroupType", "parallel")], []),
    api.resource.create("App", "Generic Application", "WEB", False, [], [assigned("CommandLine", "/bin/true")]),
    api.group.online("WEB"),
]


class Apply(Scenario):
    def __init__(self):
        super().__init__(FakeAccess(types=FIRST_TYPES))
        self.before = document_of(self.access.config())
        self.send(api.cluster.change_many(PARALLEL_GROUP))

    def start(self):
        difference = self.send(api.configuration.compare(self.before, True))
        assert difference["steps"] == 2
        return api.configuration.apply_in_steps(self.before, difference["digest"], True)

    def check(self, row):
        config = self.access.config()
        if row["status"] == "succeeded":
            assert document_of(config) == self.before
        else:
            has_begun = config.resource_named("App") is None
            assert has_begun == ("steps are done and stay in effect" in row["progress"])


class Undo(Apply):
    def start(self):
        cursor = self.access.history(after=0, limit=1, only=Selection(numbered=True, newest=True))[0].cursor
        difference = self.send(api.configuration.compare_undo(cursor))
        assert difference["steps"] == 2
        return api.configuration.undo_in_steps(cursor, difference["digest"])
