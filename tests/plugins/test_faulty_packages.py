"""A package that is broken, missing or of another version harms only its own resources, and status says so.

The packages are real and run in the real inspector process. The replicated log is ``apply`` in this process.
"""

import os
import re
import shutil
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import pytest

from clussvc.diagnostics.assessment import Assessment
from clussvc.diagnostics.validate.host.needs import node_needs
from clussvc.model.errors import ClusterError
from clussvc.model.resources.config_check import ConfigCheck
from clussvc.model.resources.resource_type import TypeDeclaration
from clussvc.model.states import ResourceState
from clussvc.resources.catalogue import installed_types
from clussvc.service.resource_types import problem_cache, registration
from clussvc.service.resource_types.inspector import TypeInspector
from clussvc.service.resource_types.problem_cache import ProblemCache
from clussvc.service.resource_types.registration import TypeRegistrar
from clussvc.state.hooks.calls import HookCall
from clussvc.state.instances import possible_nodes
from clussvc.state.result import with_resources
from clussvc.state.updates import CreateGroup, CreateResource, RegisterType, ReportMissingTypes
from clussvc.system.codec import encode_config
from tests.adapters.consensus.devices.type_site import install
from tests.cli.fake_access import FakeAccess
from tests.unit.state.apply.test_resource_types import BUILT_IN
from tests.unit.state.world import CREATE_CLUSTER, N1, N2, World, join
from tests.waiting import wait_until

PAGE = Path(__file__).parents[2] / "docs/plugins/checks.md"
CACHE = re.search(r'title="cache_type.py"\n(.*?)^```', PAGE.read_text(encoding="utf-8"), re.M | re.S)[1]
PLAIN = """
import os, sys, time
from clussvc.plugin.types.type_info import ResourceTypeInfo
from clussvc.plugin.types.base import ResourceType

class Type(ResourceType):
    info = ResourceTypeInfo(name={name!r}, description="", {fields})
    looks_alive = is_alive = lambda self: True
"""
ERRATIC = """
    @classmethod
    def find_problems(cls, resource):
        return eval(resource.text("Does"))

    check_change = classmethod(lambda cls, change: cls.find_problems(change.new))
    host_needs = classmethod(lambda cls, resource, node: cls.find_problems(resource))
    ready = classmethod(lambda cls, values: eval(values["Does"]))
"""
RARE = """
    node_warnings = classmethod(lambda cls, values: [("It is odd.", "Fix it.")])
    external_log = classmethod(lambda cls, values: ("file", "/var/log/rare"))
    checker_ignores = frozenset({"Remark"})
    reports_reload = True
    ready_calls_api = classmethod(lambda cls, values: True)

    @classmethod
    def guard_starts(cls, node, started, stopped):
        (node / "guards").write_text(f"{len(started)} {len(stopped)}")
"""
UNUSABLE = {
    "Failing": ("import nothing_like_this", "No module named 'nothing_like_this'"),
    "Exiting": ("import sys; sys.exit(3)", "SystemExit: 3"),
    "Dying": ("import os; os._exit(3)", "its process exited"),
    "Hanging": ("import time; time.sleep(60)", "no reply within"),
    "Future": (PLAIN.format(name="Future", fields="api_version=99"), "needs version 99 of the plug-in interface"),
    "Twice": (PLAIN.format(name="Twice", fields=""), "each of the packages plug_other and plug_twice"),
}


def add(site, name, code="", *, module="", fields=""):
    module = module or f"plug_{name.lower()}"
    install(site, module, code or PLAIN.format(name=name, fields=fields), f"{name} = {module}:Type")


def declared(name, **fields):
    return TypeDeclaration(name=name, description="", package=f"plug_{name.lower()}", **fields)


def world_with(*types):
    """Return two nodes, and for each type a group of that name with one resource."""
    world = World().do(replace(CREATE_CLUSTER, types=BUILT_IN))
    join(world, "NODE2")
    world.up(N1).up(N2)
    for info in types:
        world.do(RegisterType(declaration=info), CreateGroup(group=info.name, name=info.name))
        world.do(CreateResource(resource=f"{info.name} 1", name=f"{info.name} 1", type=info.name, group=info.name))
    return world


def registrar_of(world, inspector):
    return TypeRegistrar(
        N1,
        installed=lambda: inspector.installed(world.config),
        config=lambda: world.config,
        execute=lambda update: world.send(update).refusal,
    )


def status(config):
    """Return what status says about unusable types, by group."""
    problems = Assessment(config, replace(FakeAccess().view(), peers={}), 0).problems
    return {one.group: f"{one.sentence} {one.next_step}" for one in problems if one.code == "type-unusable"}


@pytest.fixture
def inspector(tmp_path, monkeypatch):
    """An inspector that finds the packages in ``tmp_path``, and waits only briefly for code that is meant to hang."""
    monkeypatch.setenv("PYTHONPATH", f"{tmp_path}{os.pathsep}{os.environ.get('PYTHONPATH', '')}")
    monkeypatch.setenv("PYTHONDONTWRITEBYTECODE", "1")
    monkeypatch.syspath_prepend(str(tmp_path))
    request = TypeInspector._request

    def impatient(self, question, limit_s=None):
        hangs = question.get("type") == "hanging" or "sleep" in str(question.get("call"))
        return request(self, question, 0.3 if hangs else 60)

    monkeypatch.setattr(TypeInspector, "_request", impatient)
    inspector = TypeInspector()
    yield inspector
    inspector.close()


def test_each_fault_of_a_package_is_reported_and_affects_no_other_type(tmp_path, inspector):
    for name, (code, _) in UNUSABLE.items():
        add(tmp_path, name, code)
    add(tmp_path, "Twice", module="plug_other")
    add(tmp_path, "IP Address", module="plug_address", fields="version=99")
    for name, version in (("Good", 1), ("Older", 1), ("Newer", 3)):
        add(tmp_path, name, fields=f"version={version}")
    others = (declared("Missing"), declared("Good"), declared("Older", version=2), declared("Newer", version=2))
    address = next(info for info in BUILT_IN if info.name == "IP Address")
    world = world_with(*map(declared, UNUSABLE), *others, address)

    assert registrar_of(world, inspector)._reconcile()

    said = status(world.config)
    assert {*UNUSABLE, "Missing", "Older", ""} == said.keys()
    for name, (_, reason) in UNUSABLE.items():
        assert f"type {name}" in said[name] and "NODE1" in said[name] and reason in said[name]
    assert "is not installed" in said["Missing"] and "install the package plug_missing" in said["Missing"]
    assert "version 1, but the cluster has version 2" in said["Older"] and "upgrade the package" in said["Older"]
    assert "plug_address is ignored" in said[""] and "uninstall" in said[""]
    assert (3, address) == (
        world.config.types["newer"].declaration.version,
        world.config.types["ip address"].declaration,
    )
    usable = {name for name in world.config.groups if N1 in possible_nodes(world.config, name)}
    assert usable >= {"Good", "Older", "Newer", "IP Address"} and usable.isdisjoint({*UNUSABLE, "Missing"})
    # What is known to be broken is not imported again.
    hanging, good = inspector.ready([("Hanging", {}), ("Good", {})])
    assert "no reply within" in hanging[0] and not good
    assert not {name for name in sys.modules if name.startswith("plug_")}, "the service imports no package"


def test_a_type_that_no_node_has_is_reported_for_each_of_them():
    world = world_with(declared("Missing"))
    world.do(*(ReportMissingTypes(node=node, types=("missing",)) for node in (N1, N2)))

    assert "on NODE1 and NODE2" in status(world.config)["Missing"]
    assert [] == possible_nodes(world.config, "Missing")


def test_a_node_notices_that_a_package_was_installed(tmp_path, inspector, monkeypatch):
    monkeypatch.setattr(registration, "WATCH_INTERVAL_S", 0.02)
    world = world_with(declared("Late"))
    registrar = registrar_of(world, inspector)
    registrar.start()
    registrar.update_config(world.config)
    try:
        wait_until(lambda: status(world.config))
        add(tmp_path, "Late")
        wait_until(lambda: not status(world.config))
    finally:
        registrar.stop()

    assert [N1, N2] == possible_nodes(world.config, "Late")


def test_running_resources_outlast_the_removal_of_their_package(tmp_path, inspector):
    add(tmp_path, "Gone")
    monitor, world = installed_types(), world_with(declared("Gone"))
    loaded = monitor.find("Gone")
    del sys.modules["plug_gone"]
    running = replace(world.config.resources["Gone 1"], state=ResourceState.ONLINE)
    groups = {**world.config.groups, "Gone": replace(world.config.groups["Gone"], owner=N1, released=False)}
    world.config = with_resources(replace(world.config, groups=groups), [running])
    shutil.rmtree(tmp_path / "plug_gone-1.0.dist-info")

    assert registrar_of(world, inspector)._reconcile()

    assert "is no longer installed" in status(world.config)["Gone"] and not world.node(N1).lacking
    assert loaded is monitor.find("Gone"), "the monitor can still clean up"
    with pytest.raises(ClusterError, match="not installed"):
        installed_types().find("Gone")


@pytest.mark.suite("cluster")
def test_a_hook_may_raise_exit_hang_or_return_nonsense(tmp_path, inspector):
    add(tmp_path, "Erratic", PLAIN.format(name="Erratic", fields="extensible=True") + ERRATIC)
    config = world_with(declared("Erratic", extensible=True)).config

    def error(hook, does):
        resource = replace(config.resources["Erratic 1"], private={"Does": does})
        call = HookCall(hook=hook, resources=(resource,), node="NODE1", names=("Does",))
        return inspector.call_hook(config, call)[0].error

    for hook in ("check_change", "find_problems", "host_needs"):
        assert f"{hook} failed: ZeroDivisionError" in error(hook, "1 / 0")
        assert hook in error(hook, "sys.exit(1)")
        for nonsense in ("42", "'text'", "[object()]", "[{'code': 1}]"):
            assert hook in error(hook, nonsense), nonsense
    assert not error("find_problems", "[]")
    assert "find_problems failed" in error("find_problems", "time.sleep(60)")
    erratic, address = inspector.ready([("Erratic", {"Does": "os._exit(1)"}), ("Node Address", {})])
    assert "its process exited" in erratic[0] and not address


def test_the_hooks_of_a_package_work_like_those_of_built_in_types(tmp_path, inspector):
    install(tmp_path, "cache_type", CACHE, "Cache = cache_type:Cache")
    add(tmp_path, "Rare", PLAIN.format(name="Rare", fields="") + RARE)
    config = world_with(*(info for info in inspector.installed()[0] if info.package)).config
    cache, rare = config.resources["Cache 1"], config.resources["Rare 1"]

    def answer(hook, resource, **private):
        call = HookCall(hook=hook, resources=(replace(resource, private=private),), names=(*private,))
        return inspector.call_hook(config, call)[0]

    assert {"Identity": "cache 1"} == answer("initial_values", cache).values
    assert ["refusal"] == [verdict.kind for verdict in answer("check_change", cache, Shards=0).verdicts]
    assert ["warning"] == [verdict.kind for verdict in answer("check_change", cache, Shards=9).verdicts]
    assert "resource show" == answer("find_problems", cache, Upstream="other").problems[0].action.command
    needs = node_needs(config, config.nodes[N1], inspector.call_hook)
    assert ("cached.service",) == needs.servers["Cache 1"].units and {
        "net.core.somaxconn": 1024
    } == needs.kernel_settings
    assert "Fix it." == answer("node_warnings", rare).verdicts[0].remedy
    assert ("file", "/var/log/rare") == answer("external_log", rare).log
    assert inspector.has_checker(ConfigCheck(type="Rare", name="Rare 1", values={}, changed=("A",), online=True))
    assert inspector._ready_calls_api("Rare", {}) and not inspector._ready_calls_api("Cache", {})
    assert {"Remark"} == inspector.checker_ignores("Rare")
    (tmp_path / "data").mkdir()
    inspector.guard_starts(tmp_path / "data", [cache, rare])
    assert "0 1" == (tmp_path / "data/guards").read_text()


@pytest.mark.suite("cluster")
def test_status_uses_cached_problems(tmp_path, inspector, monkeypatch):
    monkeypatch.setattr(problem_cache, "PAUSE_S", 0.01)
    add(tmp_path, "Erratic", PLAIN.format(name="Erratic", fields="extensible=True") + ERRATIC)
    config = world_with(declared("Erratic", extensible=True)).config
    config = with_resources(config, [replace(config.resources["Erratic 1"], private={"Does": "1 / 0"})])
    inspector.installed(config)
    calls = []

    def call_hook(config, call):
        calls.append(call)
        return inspector.call_hook(config, call)

    cache = ProblemCache("NODE1", call_hook, inspector.packages)
    cache.update_config(config)
    try:
        wait_until(lambda: cache.problems(config))
    finally:
        cache.stop()
    cache._examine_packages(replace(config, description="unrelated"))
    (problem,) = cache.problems(config)

    assert ("type-hook-failed", "Erratic", 1) == (problem.code, problem.group, len(calls))
    assert "type Erratic" in problem.summary and "NODE1" in problem.summary and "plug_erratic" in problem.next_step


def test_apply_imports_no_type():
    """Without their modules, it cannot call them either."""
    world = world_with(declared("Late"))
    program = """
import sys
from clussvc.system.codec import decode_config
from clussvc.state import updates
from clussvc.state.apply.entry import apply

config = decode_config(sys.stdin.buffer.read())
for number, known in enumerate(config.types.values()):
    key = f"r{number}"
    defaults = {one.name: one.default for one in known.declaration.private}
    for update in (
        updates.CreateResource(resource=key, name=key, type=known.name, group="Late"),
        updates.SetResourceProperties(resource=key, private=defaults),
        updates.OnlineResource(resource=key),
    ):
        request = f"{key} {type(update).__name__}"
        config = apply(config, updates.Proposal(request=request, proposer=1, at_ms=0, update=update)).config
assert len(config.resources) > 30
print([name for name in sys.modules if name.startswith(("clussvc.resources.types", "clussvc.plugin"))])
"""
    done = subprocess.run([sys.executable, "-c", program], input=encode_config(world.config), capture_output=True)

    assert (b"[]\n", b"") == (done.stdout, done.stderr)
