"""The results of the hook ``find_problems``, kept so that status neither waits for a package nor starts a process."""

from __future__ import annotations

import threading
from collections.abc import Callable, Mapping, Sequence
from typing import Final

from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.index import index_of
from clussvc.model.problems import Problem
from clussvc.plugin.sdk.catalogue import defines
from clussvc.resources.catalogue import installed_types, is_built_in_name
from clussvc.service.resource_types.package_check import package_problems
from clussvc.service.resource_types.packages import Packages, Stamp
from clussvc.state.hooks.calls import CallHook, visible_part
from clussvc.state.hooks.problems import HOOK_FAILED, type_problems

PAUSE_S: Final = 1.0
"""Delay between a change and the call of the packages' hooks, so that a burst of changes is examined once."""
RETRY_S: Final = 30.0
"""Interval at which a hook that has failed is called again."""


class ProblemCache:
    """Built-in types are called on demand, once for each configuration. Packages are called in a thread, which exists
    only if the cluster uses the type of a package.
    """

    def __init__(self, node_name: str, call_hook: CallHook, packages: Packages) -> None:
        self._node_name, self._call_hook, self._packages = node_name, call_hook, packages
        self._built_in: tuple[Config | None, Sequence[Problem]] = (None, ())
        self._of_packages: Sequence[Problem] = ()
        self._of_parts: Sequence[Problem] = ()
        self._parts_stamp: Stamp | None = None
        self._examined: Mapping[str, tuple[tuple[Stamp, Config], Sequence[Problem]]] = {}
        self._config: Config | None = None
        self._changed, self._stopping = threading.Event(), threading.Event()
        self._thread: threading.Thread | None = None
        packages.on_change = self._changed.set

    def problems(self, config: Config) -> tuple[Problem, ...]:
        """Return the problems that the types find. Those of packages may be a few seconds old."""
        examined, problems = self._built_in
        if examined is not config:
            problems = self._examine(config, _has_built_in_hook)
            self._built_in = config, problems
        of_packages = (problem for problem in self._of_packages if config.group_named(problem.group))
        return (*problems, *of_packages, *self._of_parts)

    def update_config(self, config: Config) -> None:
        """Schedule a call of the packages' hooks. Does not block."""
        self._config = config
        if self._thread is None and any(known.declaration.package for known in config.types.values()):
            self._thread = threading.Thread(target=self._run, name="type-problems", daemon=True)
            self._thread.start()
        self._changed.set()

    def stop(self) -> None:
        """Stop soon, without waiting for a hook."""
        self._stopping.set()
        self._changed.set()

    def _run(self) -> None:
        while not self._stopping.wait(PAUSE_S):
            self._changed.clear()
            assert self._config is not None
            self._examine_packages(self._config)
            if (stamp := self._packages.inventory.stamp) != self._parts_stamp:
                self._parts_stamp, self._of_parts = stamp, package_problems(self._node_name)
            if not self._changed.wait(RETRY_S):
                if self._of_parts:
                    self._parts_stamp = None
                self._examined = {name: known for name, known in self._examined.items() if not _has_failed(known[1])}

    def _examine_packages(self, config: Config) -> None:
        inventory, examined = self._packages.inventory, {}
        for name in index_of(config.resources).types:
            known = inventory.types.get(name.casefold())
            if known is None or "find_problems" not in known.methods:
                continue
            inputs = inventory.stamp, visible_part(config, known.declaration.package)
            earlier, problems = self._examined.get(name, (None, ()))
            # A hook that hangs is not called for every change.
            if earlier is None or inputs[0] != earlier[0] or (inputs != earlier and not _has_failed(problems)):
                earlier, problems = inputs, self._examine(config, name.__eq__)
            examined[name] = earlier, problems
        self._examined = examined
        self._of_packages = [problem for _, problems in examined.values() for problem in problems]

    def _examine(self, config: Config, is_wanted: Callable[[str], bool]) -> Sequence[Problem]:
        types = set(filter(is_wanted, index_of(config.resources).types))
        resources = [resource for resource in config.resources.values() if resource.type in types] if types else []
        return type_problems(self._call_hook, config, resources, self._node_name)


def _has_built_in_hook(type_name: str) -> bool:
    try:
        return is_built_in_name(type_name) and defines(installed_types().find(type_name), "find_problems")
    except ClusterError:
        return False  # Its resources fail with that error.


def _has_failed(problems: Sequence[Problem]) -> bool:
    return any(problem.code == HOOK_FAILED for problem in problems)
