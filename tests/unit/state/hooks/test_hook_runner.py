"""How the verdicts of a type are applied to a change, and what a package gets to see."""

from dataclasses import replace

import pytest

from clussvc.plugin.sdk.hook_runner import run_hook
from clussvc.plugin.types import ResourceType, Verdict
from clussvc.resources.catalogue import built_in_declarations
from clussvc.state.apply.resource_types import with_types
from clussvc.state.hooks.calls import HookCall, visible_part
from tests.unit.groups.samples import cluster, group, resource
from tests.unit.state.apply.test_resource_types import MARKER


class Strict(ResourceType):
    @classmethod
    def check_change(cls, change):
        if change.new.number("Mode") > 100:
            yield Verdict.refusal("Mode", "it is too high")
        yield Verdict.note("Noted.")


@pytest.mark.parametrize(
    ("stored", "given", "kinds"),
    [
        (1, {"Mode": 200}, ["refusal", "note"]),
        (200, {"Mode": 300}, ["refusal", "note"]),
        (200, {"Mode": 200}, ["warning", "note"]),
        (200, {"Path": "/b"}, ["note"]),
        (200, {}, ["refusal"]),
    ],
)
def test_a_stored_mistake_fails_validation_but_blocks_no_other_change(stored, given, kinds):
    old = resource("mark", "G", type=MARKER.name, private={"Mode": stored})
    call = HookCall(hook="check_change", resources=(replace(old, private={**old.private, **given}),), names=(*given,))

    (answer,) = run_hook(Strict, with_types(cluster(group("G", 1), old), [MARKER]), call)

    assert kinds == [verdict.kind for verdict in answer.verdicts]


def test_a_package_sees_no_secrets_of_others():
    own = resource("mark", "G", type=MARKER.name, private={"Path": "/own"}, secret_properties=("Path",))
    others = (
        resource("db", "G", type="PostgreSQL Copy", private={"Password": "hidden", "Port": 5433}),
        resource("script", "G", type="Generic Script", private={"Token": "hidden"}, pinned={"Token": "hidden"}),
        resource("app", "G", type="Generic Application", private={"CommandLine": "hidden"}),
    )
    config = replace(cluster(group("G", 1), own, *others), secret_properties=("commandline",), private={"A": "hidden"})

    visible = visible_part(with_types(config, [*built_in_declarations(), MARKER]), MARKER.package)

    assert [{"Path": "/own"}, {"Port": 5433}, {}, {}] == [each.private for each in visible.resources.values()]
    assert "'hidden'" not in repr(visible) and not visible.resources["script"].pinned
