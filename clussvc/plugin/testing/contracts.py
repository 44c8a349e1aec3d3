"""The tests that every resource type must pass, as base classes of test classes."""

from __future__ import annotations

import ast
import importlib
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import ClassVar, Final

import pytest

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import PropertyValue, ProviderSpec, ResourceSpec
from clussvc.model.resources.resource_type import PropertyInfo, complete_private, declaration_problem
from clussvc.plugin import PUBLIC_MODULES
from clussvc.plugin.sdk.validation import call_check, call_ready
from clussvc.plugin.testing.harness import Harness, node_catalogue
from clussvc.plugin.types.base import ResourceType, is_built_in
from clussvc.plugin.types.type_info import check_private

Values = Mapping[str, PropertyValue]

ODD_TEXTS: Final = ("", " ", "two words", "two\nlines", "größe", "-1", "=", "a=b=c", "'\"", "/", "::", "x" * 200)
"""Texts that administrators type by mistake."""


def private_imports(package: str) -> list[str]:
    """Return the imports of a package or module that come from clussvc but not from its public interface."""
    path = Path(str(importlib.import_module(package).__file__))
    sources = sorted(path.parent.rglob("*.py")) if path.name == "__init__.py" else [path]
    return [
        f"{source.name} imports {name}"
        for source in sources
        for name in _imported_names(source)
        if name.partition(".")[0] in ("clussvc", "cluster_cli")
        and not f"{name}.".startswith(f"{package}.")
        and not _is_public(name)
    ]


def _is_public(name: str) -> bool:
    match name.split("."):
        case ["clussvc", "plugin"] | ["clussvc", "plugin", "API_VERSION"]:
            return True
        case ["clussvc", "plugin", module]:
            return module in PUBLIC_MODULES
        case ["clussvc", "plugin", module, member] if module in PUBLIC_MODULES:
            return member in importlib.import_module(f"clussvc.plugin.{module}").__all__
        case _:
            return False


def _imported_names(source: Path) -> Iterator[str]:
    for node in ast.walk(ast.parse(source.read_bytes())):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom) and not node.level:
            yield from (f"{node.module}.{alias.name}" for alias in node.names)


def _odd_values(known: PropertyInfo) -> Sequence[PropertyValue]:
    if known.kind == "D":
        return (known.minimum, known.maximum)
    return ODD_TEXTS if known.kind == "S" else ((), *((text,) for text in ODD_TEXTS))


class DeclarationContract:
    """The tests that start nothing. A subclass sets ``type_name`` and defines the fixture ``values``."""

    type_name: ClassVar[str]

    @pytest.fixture
    def resource_type(self) -> type[ResourceType]:
        """The class, found through its entry point as a node finds it."""
        return node_catalogue().find(self.type_name)

    def test_the_declaration_can_be_registered(self, resource_type: type[ResourceType]) -> None:
        assert resource_type.info.name == self.type_name
        assert not declaration_problem(resource_type.info)

    def test_the_type_and_its_properties_are_described(self, resource_type: type[ResourceType]) -> None:
        assert resource_type.info.description
        assert not [known.name for known in resource_type.info.private if not known.doc], "give these a doc"

    def test_only_the_public_interface_is_imported(self, resource_type: type[ResourceType]) -> None:
        if is_built_in(resource_type):
            pytest.skip("a built-in type is released together with what it imports")
        assert not private_imports(resource_type.__module__.partition(".")[0])

    def test_the_values_are_accepted(self, resource_type: type[ResourceType], values: Values) -> None:
        assert not check_private(resource_type.info, values)
        assert not call_check(resource_type, complete_private(resource_type.info, values))

    def test_odd_values_do_not_crash_the_check(self, resource_type: type[ResourceType], values: Values) -> None:
        """``check`` returns problems or raises ClusterError. Any other exception tells the administrator nothing."""
        complete = complete_private(resource_type.info, values)
        for known in resource_type.info.private:
            for value in _odd_values(known):
                try:
                    tuple(resource_type.check({**complete, known.name: value}) or ())
                except ClusterError:
                    continue
                except Exception as error:
                    raise AssertionError(f"check crashes on {known.name}={value!r}: {error!r}") from error


class ResourceContract(DeclarationContract):
    """The tests that run a resource. A subclass also defines the fixture ``is_serving``, and perhaps ``providers``.

    ``is_serving`` is a function that looks at the service as a client would, without the type's code.
    """

    @pytest.fixture
    def providers(self) -> Sequence[ProviderSpec]:
        """The resources on which the tested one depends. They are described to it, and not started."""
        return ()

    @pytest.fixture
    def resource(self, harness: Harness, values: Values, providers: Sequence[ProviderSpec]) -> ResourceSpec:
        """The tested resource, offline."""
        return harness.create(self.type_name, values, providers)

    def test_this_machine_is_ready(self, resource_type: type[ResourceType], values: Values) -> None:
        assert not call_ready(resource_type, complete_private(resource_type.info, values)).problems

    def test_it_serves_exactly_while_it_is_online(
        self, harness: Harness, resource: ResourceSpec, is_serving: Callable[[], bool]
    ) -> None:
        """Dependent resources start as soon as it is online, and another node may start it as soon as it is not."""
        assert not is_serving(), "it serves before its start"
        for stop in (harness.stop, harness.terminate, harness.stop):
            harness.start(resource)
            assert is_serving(), "online has returned before the service is ready"
            stop(resource)
            assert not is_serving(), f"it still serves after {stop.__name__}"

    def test_a_start_can_be_interrupted(
        self, harness: Harness, resource: ResourceSpec, is_serving: Callable[[], bool]
    ) -> None:
        harness.begin_start(resource)
        harness.terminate(resource)
        assert not is_serving()
        harness.start(resource)
        assert is_serving()

    def test_a_crash_is_noticed_and_survived(
        self, harness: Harness, resource: ResourceSpec, is_serving: Callable[[], bool]
    ) -> None:
        harness.start(resource)
        if not harness.processes(resource):
            pytest.skip("the resource has no processes")
        harness.kill_processes(resource)
        harness.failure(resource)
        harness.terminate(resource)
        harness.start(resource)
        assert is_serving()

    def test_it_stops_serving_when_the_lease_expires(
        self, harness: Harness, resource: ResourceSpec, is_serving: Callable[[], bool]
    ) -> None:
        harness.start(resource)
        is_suspended = harness.lose_lease(resource)
        assert not is_serving(), "it still serves, while another node may already run it"
        if is_suspended:
            harness.resume(resource)
            assert is_serving()

    def test_it_is_cleaned_up_after_a_crash_of_the_monitor(
        self, harness: Harness, resource: ResourceSpec, is_serving: Callable[[], bool]
    ) -> None:
        harness.start(resource)
        harness.crash_monitor()
        assert not is_serving(), "it still serves: call resource.remember before a change, and undo that in clean"
        harness.start(resource)
        assert is_serving()

    def test_secrets_stay_off_command_lines(
        self, harness: Harness, resource: ResourceSpec, resource_type: type[ResourceType], values: Values
    ) -> None:
        """Every user of a machine can read the command lines of all processes."""
        secrets = [values.get(known.name) for known in resource_type.info.private if known.secret]
        texts = [secret for secret in secrets if isinstance(secret, str) and secret]
        if not texts:
            pytest.skip("the values contain no secret")
        harness.start(resource)
        command_lines = [Path(f"/proc/{pid}/cmdline").read_text() for pid in harness.processes(resource)]
        assert not [line for line in command_lines if any(text in line for text in texts)]
