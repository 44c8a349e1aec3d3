"""Fresh (linearizable) reads, conditional changes, and configuration fingerprints."""

from __future__ import annotations

import socket
import tempfile
import threading
from pathlib import Path

import pytest

from clussvc.admin.client import ClusterClient, CommandRefused, connect
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.ids import RequestId
from clussvc.model.records import NOBODY, Author
from clussvc.model.reports import Report
from clussvc.state.updates import Batch, SetGroupProperties, Update
from clussvc.system.codec import config_digest
from tests.adapters.admin.conftest import AdminFixture
from tests.cli.fake_access import FakeAccess


class LaggingAccess(FakeAccess):
    """A lagging node that has applied the log only up to its own last proposal."""

    def __init__(self) -> None:
        self._applied: Config | None = None
        super().__init__()
        self._applied = super().config()

    def config(self) -> Config:
        return self._applied or super().config()

    def elsewhere(self, update: Update) -> None:
        """Commit an update through another node."""
        assert super().execute(update) is None

    def execute(
        self, update: Update, *, request: RequestId | None = None, timeout_ms: int = 10_000, author: Author = NOBODY
    ) -> Report | None:
        refusal = super().execute(update, request=request, timeout_ms=timeout_ms, author=author)
        if self.quorum:
            self._applied = super().config()
        return refusal


@pytest.fixture
def behind(monkeypatch: pytest.MonkeyPatch) -> LaggingAccess:
    access = LaggingAccess()
    monkeypatch.setattr("tests.adapters.admin.conftest.FakeAccess", lambda: access)
    return access


def described(client: ClusterClient, *, fresh: bool) -> str:
    lines = client.call("Group", "properties", "Cluster Group", fresh=fresh)
    return str(next(line["value"] for line in lines if line["name"] == "Description"))


def set_description(access: FakeAccess, text: str) -> Update:
    group = access.config().group_named("Cluster Group")
    assert group is not None
    return SetGroupProperties(group=group.id, common={"Description": text})


def test_only_a_fresh_read_sees_a_change_made_through_another_node(behind: LaggingAccess, local: ClusterClient) -> None:
    behind.elsewhere(set_description(behind, "new"))

    assert "" == described(local, fresh=False)
    assert "new" == described(local, fresh=True)


def test_a_fresh_read_changes_nothing(place: AdminFixture, local: ClusterClient) -> None:
    before = [entry.record for entry in place.access.history(after=0, limit=10_000)]
    nodes, groups = place.access.config().nodes, place.access.config().groups
    described(local, fresh=True)

    assert before == [entry.record for entry in place.access.history(after=0, limit=10_000)]
    assert (nodes, groups) == (place.access.config().nodes, place.access.config().groups)


def test_without_quorum_only_fresh_reads_are_refused(place: AdminFixture, local: ClusterClient) -> None:
    place.access.quorum = False
    with pytest.raises(CommandRefused) as refused:
        described(local, fresh=True)

    assert "no-quorum" == refused.value.report.code
    assert "" == described(local, fresh=False)


def test_queries_accept_fresh_and_changes_do_not(place: AdminFixture, local: ClusterClient) -> None:
    queries = [("Cluster", "status"), ("Node", "status"), ("Resource", "status"), ("Network", "status")]
    before = len(place.access.executed)
    for object_, method in queries:
        local.call(object_, method, fresh=True)
    assert [Batch(updates=())] * len(queries) == [update for update, _ in place.access.executed[before:]]
    with pytest.raises(CommandRefused) as refused:
        local.call("Group", "create", "request-1", "NEW", fresh=True)
    assert "bad-argument" == refused.value.report.code


def test_a_change_can_depend_on_common_properties(place: AdminFixture, local: ClusterClient) -> None:
    """MSCS has no preconditions, so the refusal has a code of its own."""
    group, new = "Cluster Group", [{"name": "Description", "text": "new"}]
    local.change("Group", "set_properties", group, new, [], expected_default=["description"])
    with pytest.raises(CommandRefused) as refused:
        local.change("Group", "set_properties", group, new, [], expected_default=["description"])
    assert "property-changed" == refused.value.report.code
    expected = [{"name": "Description", "text": "new"}, {"name": "FailoverThreshold", "text": "0xa"}]
    local.change("Group", "set_properties", group, [], ["Description"], expected=expected)

    assert "" == described(local, fresh=False)


def test_a_change_can_depend_on_private_properties(place: AdminFixture, local: ClusterClient) -> None:
    """Expected values get their kind from the stored value, as when they are set."""
    group = "Cluster Group"
    count = {"name": "Count", "text": "1", "format": "dword"}
    local.change("Group", "set_private", group, [count], [], expected_absent=["Count"])
    two = [{"name": "count", "text": "2"}]
    local.change("Group", "set_private", group, two, [], expected=[{"name": "COUNT", "text": "1"}])
    with pytest.raises(CommandRefused) as refused:
        local.change("Group", "set_private", group, two, [], expected_absent=["Count"])

    assert "property-changed" == refused.value.report.code
    assert [2] == [line["value"] for line in local.call("Group", "private", group)]


def test_the_fingerprint_changes_with_the_configuration(place: AdminFixture, local: ClusterClient) -> None:
    before = local.call("Cluster", "fingerprint")
    assert {"index": place.access.view().index, "sha256": config_digest(place.access.config())} == before
    local.change("Group", "create", "NEW")

    assert before["sha256"] != local.call("Cluster", "fingerprint")["sha256"]


def test_the_call_timeout_can_be_lowered() -> None:
    """This lets a client try another node when a service does not answer."""
    with tempfile.TemporaryDirectory() as directory, socket.socket(socket.AF_UNIX) as listening:
        path = str(Path(directory, "s"))
        listening.bind(path)
        listening.listen()
        problems: list[ClusterError] = []

        def ask() -> None:
            try:
                connect(socket_path=path, call_timeout_s=0.2).close()
            except ClusterError as problem:
                problems.append(problem)

        asking = threading.Thread(target=ask, daemon=True)
        asking.start()
        asking.join(20)
        assert not asking.is_alive(), "the caller still waits"

    assert ["cannot-connect"] == [problem.code for problem in problems]
