"""Programs that exit with 0 but print nothing or something else, as under a security policy that denies the output."""

from pathlib import Path
from types import SimpleNamespace

import pytest

from clussvc.groups.resources.state_machine import DETAIL_LENGTH_MAX
from clussvc.model.errors import ClusterError
from clussvc.model.facts.resources.sizes import fitted
from clussvc.resources.types.postgresql.backup.repository import Repository
from clussvc.resources.types.postgresql.migration.catalog import _collect
from clussvc.resources.types.postgresql.replication.slots import parse_slots
from clussvc.resources.types.postgresql.replication.space import needed_bytes
from clussvc.resources.types.postgresql.replication.upstream import Upstream
from clussvc.resources.types.postgresql.server.data_directory import parse_control


def printing(output):
    return SimpleNamespace(query=lambda *_, **__: output, call=lambda *_: output, timeline=lambda: 2)


PARSERS = {
    "control file": lambda output: parse_control(output)["Latest checkpoint's TimeLineID"],
    "timeline": lambda output: Upstream.timeline(printing(output)),
    "lineage": lambda output: Upstream.lineage(printing(output)),
    "identity": lambda output: Upstream.refuse_other_database(printing(output), "7"),
    "sizes": lambda output: needed_bytes(printing(output), Path("data"), None),
    "slots": parse_slots,
    "catalog": lambda output: _collect(printing(output).query),
    "backups": lambda output: Repository._info(printing(output)),
    "archive": lambda output: Repository._list(printing(output), "archive", ""),
}


@pytest.mark.parametrize(("output", "shown"), [("", "printed nothing"), ("WARNING: odd", "WARNING: odd")])
@pytest.mark.parametrize("parser", PARSERS)
def test_unusable_output_is_an_error_that_shows_it(parser, output, shown):
    with pytest.raises(ClusterError, match=shown):
        PARSERS[parser](output)


@pytest.mark.parametrize("name", ["SQL", "Accounts-Receivable-Production-Europe"])
def test_the_command_that_replaces_another_database_fits_into_the_status(name):
    discard = f"cluster resource set '{name} Replica' Discard=daf84505"
    layout = SimpleNamespace(data=Path(f"/var/lib/postgresql/{name}/data"))
    upstream = Upstream(SimpleNamespace(log_error=print), layout, Path)
    upstream.query = lambda _: "17|7726122352371618856"
    upstream.discard_command = lambda: discard

    with pytest.raises(ClusterError) as raised:
        upstream.refuse_other_database("7726121884173649633")

    shown = fitted(str(raised.value), DETAIL_LENGTH_MAX)
    assert "are another database" in shown
    assert discard in shown
