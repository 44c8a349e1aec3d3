"""The guides, examples and Python names in the documentation of the previous release work with this release."""

from __future__ import annotations

import ast
import functools
import importlib
import importlib.util
import inspect
import os
import re
import shlex
import shutil
import socket
import subprocess
import sys
from dataclasses import fields

import pytest

from clussvc.admin.server import AdminServer
from clussvc.model.monitor_messages import TakeOffline
from clussvc.model.states import ResourceState
from clussvc.service.commands.arguments import make_parser as service_parser
from clussvc.service.start_flags import expand_flags
from clussvc.setup.node_config import read_node_config
from tests.adapters.consensus.devices.type_site import install
from tests.adapters.resources.conftest import Driver, spec
from tests.cli.fake_access import FakeAccess
from tests.docs import test_examples as checks
from tests.docs.pages import code_blocks, code_spans, prose
from tests.guides import test_guides as guides
from tests.guides.catalog import GUIDES, Guide
from tests.guides.markup import parse
from tests.guides.test_guides import runner  # noqa: F401 -- a fixture
from tests.plugins.test_example import run_tests
from tests.releases.released import PREVIOUS, released

pytestmark = pytest.mark.suite("compatibility")

MOVED_MODULES = {
    "clussvc.resources.type_info": "clussvc.plugin.types.type_info",
    "clussvc.resources.types.base": "clussvc.plugin.types.base",
    "clussvc.resources.types.needs": "clussvc.plugin.types.needs",
    "clussvc.resources.types.quorum": "clussvc.plugin.types.quorum",
}
"""The modules of the previous release whose move the changelog announces, with today's names."""

API_MODULES = ("clussvc.admin.client", "clussvc.model.errors", *MOVED_MODULES)
"""The documented classes and functions of these modules are public, with all their methods and arguments."""

LACKS_THE_FIRST_WORD = {
    "nlb drain FARM [NODE]",
    "nlb rules FARM",
    "nlb start FARM [NODE]",
    "nlb status [FARM]",
    "nlb stop FARM [NODE]",
}
"""The command reference means 'cluster nlb ...'."""

REMOVED = {"cluster upgrade defaults"}
"""The commands whose removal the changelog announces."""

UPGRADE_STEPS = {
    r"--template (application|container)\b(?!.*user=)": r"\g<0> user=root",
    r"cluster config backup \S+\.zip": r"\g<0> --unencrypted",
    r"setup-backups \w+ --repository \S+": r"\g<0> --unencrypted",
    r"cluster resource unset DB SecretProperties": r"\g<0> --force",
    r"cluster notification set Program=\"[^\"]+\"": r"\g<0> Events=warning,error,group.moved,node.up",
    r"HELLO moved from NODE1 to NODE2": "HELLO failed over to NODE2",
}
"""What the changelog tells the readers of the guides to change."""

TITLES = {
    "script": "store.py",
    "type": "marker_file.py",
    "entry-point": "marker-file/pyproject.toml",
    "quorum-type": "locked_file.py",
}


@pytest.fixture(scope="module")
def old():
    return released(PREVIOUS.commit)


@functools.cache
def pages(old):
    return [old / "README.md", *sorted((old / "docs").rglob("*.md"))]


def labelled(old, label):
    page = "\n".join(page.read_text() for page in pages(old))
    return re.search(rf"^```\w+ title=.{TITLES[label]}.\n(.*?)^```$", page, re.MULTILINE | re.DOTALL)[1]


def command_lines(old):
    for page in pages(old):
        yield from (span for span in code_spans(prose(page)) if re.match(r"cluster |nlb \w+ ", span))
        for language, text in code_blocks(page):
            lines = text.replace("\\\n", " ").splitlines()
            if language in ("sh", "console"):
                yield from (line.removeprefix("$ ") for line in lines if language == "sh" or line.startswith("$ "))


def test_commands_parse_and_name_existing_types_and_properties(old):
    check_of = {
        "cluster": checks.test_cluster_command_parses,
        "nlb": checks.test_nlb_command_and_its_port_rules_parse,
        "clussvc": lambda words: service_parser().parse_args(expand_flags(words) if words[0] == "run" else words),
    }
    lines = {checks.SHELL_SYNTAX.split(line)[0] for line in command_lines(old) if line.partition(" ")[0] in check_of}
    failures = {}
    for line in sorted(lines):
        program, *words = shlex.split(line)
        try:
            check_of[program](words)
        except (Exception, SystemExit) as error:  # noqa: BLE001
            failures[line] = error

    assert len(lines) > 100
    assert set(failures) == LACKS_THE_FIRST_WORD | REMOVED, failures


def test_node_configuration_file_loads(old, tmp_path):
    (example,) = [text for language, text in code_blocks(old / "docs/man/clussvc.8.md") if language == "toml"]
    (tmp_path / "node.toml").write_text(example)
    assert read_node_config(tmp_path / "node.toml").cluster


def test_api_examples_run(old, tmp_path, monkeypatch, capsys):
    page = old / "docs/reference/api.md"
    examples = "\n".join(re.findall(r"```python\n(.*?)```", page.read_text(), re.DOTALL))
    monkeypatch.setenv("CLUSSVC_SOCKET", f"{tmp_path}/s")
    with AdminServer(FakeAccess("PAYROLL"), tmp_path / "s"):
        exec(examples.replace("/run/clussvc/admin.sock", f"{tmp_path}/s"), {})
    output = capsys.readouterr().out
    assert output
    assert all(each in output for each in re.findall(r"# prints: (.*)", examples)), output


def test_example_script_and_type_go_online_and_offline(old, tmp_path, monkeypatch):
    entry_point = labelled(old, "entry-point").splitlines()[1].replace('"', "")
    install(tmp_path / "site", "marker_file", labelled(old, "type"), entry_point)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path / "site"))
    (tmp_path / "store.py").write_text(labelled(old, "script"))
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    driver = Driver(tmp_path / "run").start()
    try:
        for resource in (
            spec("s", "Generic Script", ScriptFilepath=str(tmp_path / "store.py"), Port=port, DataFolder=str(tmp_path)),
            spec("m", "Marker File", Path=str(tmp_path / "marker")),
        ):
            assert (report := driver.online(resource)).state is ResourceState.ONLINE, report
            driver.send(TakeOffline(resource=resource.resource, epoch=1))
            assert driver.wait_state(resource, ResourceState.OFFLINE).detail == ""
    finally:
        driver.finish()


def test_example_quorum_type_is_a_complete_class(old):
    names = {"__name__": "locked_file"}
    exec(labelled(old, "quorum-type"), names)
    assert not inspect.isabstract(names["LockedFile"])


def test_modules_named_in_documents_exist(old):
    named = {name for page in pages(old) for name in re.findall(r"\bclussvc(?:\.\w+)+", page.read_text())}
    modules = {name for name in named if (old / f"{name.replace('.', '/')}.py").exists()}
    current_names = sorted(MOVED_MODULES.get(name, name) for name in modules)

    assert modules
    assert [name for name in current_names if importlib.util.find_spec(name) is None] == []


@pytest.mark.suite("releases")
def test_example_plug_in_passes_its_tests(old, tmp_path):
    source = shutil.copytree(old / "examples/static-site", tmp_path / "source")
    offline = ("--no-index", "--no-build-isolation", "--no-deps", "--no-cache-dir", "--disable-pip-version-check")
    subprocess.run([sys.executable, "-m", "pip", "install", *offline, "-t", tmp_path / "site", source], check=True)

    done = run_tests(tmp_path)

    assert done.returncode == 0, done.stdout + done.stderr


OLD_PAGES = {
    "how-to/applications.md#scheduled-tasks": "how-to/scheduled-tasks.md",
    "how-to/existing-services.md#taking-over-an-existing-service": "how-to/existing-services.md",
    "how-to/existing-services.md#an-address-that-follows-a-healthy-daemon": "how-to/health-checks.md",
    "how-to/existing-services.md#ocf-agents": "how-to/ocf-agents.md",
    "how-to/load-balancing.md#parallel-groups-activeactive": "how-to/parallel-groups.md",
    "how-to/other-servers.md#qemukvm-guests-and-live-migration": "how-to/virtual-machines.md",
    "how-to/other-servers.md#distributed-transactions-two-phase-commit": "how-to/distributed-transactions.md",
    "how-to/placement.md#restart-failover-and-failback-policies": "how-to/failback.md",
    "how-to/placement.md#dependencies-between-groups-ordering-and-colocation": "how-to/group-dependencies.md",
    "how-to/placement.md#capacity-priority-and-ni": "how-to/capacity.md",
    "how-to/copied-files.md#replicating-configuration-files-checkpoints": "how-to/checkpoints.md",
    "how-to/mariadb.md#mariadb-backups-and-point-in-time-recovery": "how-to/mariadb-backups.md",
    "how-to/timing-profiles.md#recovery-times-rto": "how-to/recovery-times.md",
    "how-to/networks.md#dns-names-and-kerberos": "how-to/dns-names.md",
    "postgresql/backups.md#postgresql-point-in-time-recovery": "postgresql/restore.md",
    "operations/monitoring.md#logs-events-and-availability": "operations/logs.md",
    "operations/changes.md#moving-starting-and-stopping-groups": "operations/moving-groups.md",
    "operations/changes.md#changing-properties": "operations/changing-properties.md",
    "operations/deployments.md#deploy-from-ci": "operations/pipelines.md",
    "operations/security.md#remote-administration-and-roles": "operations/remote-administration.md",
    "operations/security.md#secrets-passwords-and-keys": "operations/secrets.md",
    "operations/backup-and-restore.md#restore-tests": "operations/restore-tests.md",
    "operations/disaster-recovery.md#replacing-or-repairing-the-quorum-disk": "operations/quorum-disk-replacement.md",
}
"""The sections of today's manual that were pages of their own in the previous release."""


class OldGuide(Guide):
    """A guide with the text of the previous release, after the upgrade steps. Samples of output are not compared."""

    @property
    def path(self):
        return released(PREVIOUS.commit) / "docs" / self.page.partition("#")[0]

    @property
    def text(self):
        text = re.sub(r"<!-- (whole )?output -->", "", super().text)
        for pattern, replacement in UPGRADE_STEPS.items():
            text = re.sub(pattern, replacement, text)
        return text


@functools.cache
def old_guide(guide):
    values = {field.name: getattr(guide, field.name) for field in fields(guide)}
    values["page"] = OLD_PAGES.get(guide.page, guide.page)
    values["until"] = ""
    values["after"] = guide.after and old_guide(guide.after)
    return OldGuide(**values)


def test_only_new_guides_have_no_page_in_the_previous_release():
    missing = {guide.page for guide in GUIDES if not old_guide(guide).path.exists()}

    assert missing == {"how-to/copied-files.md#copying-a-directory-without-a-shared-disk"}


def test_every_guide_finds_its_sections_in_the_previous_release():
    guides = [old_guide(guide) for guide in GUIDES]

    assert all(parse(guide.text) for guide in guides if guide.path.exists())


@pytest.mark.suite("releases")
@pytest.mark.namespaces
@pytest.mark.skipif(os.geteuid() != 0, reason="the lab needs root")
@pytest.mark.parametrize("guide", GUIDES, ids=lambda guide: guide.name)
def test_guide_works_as_written(runner, guide):  # noqa: F811
    if not old_guide(guide).path.exists():
        pytest.skip("the previous release has no such page")

    guides.test_guide_works_as_written(runner, old_guide(guide))


def missing_names(definitions, today):
    """Yield the public classes, functions, methods and arguments that ``today`` lacks."""
    for node in definitions:
        if not isinstance(node, ast.ClassDef | ast.FunctionDef) or re.fullmatch(r"_(?!_init__).*", node.name):
            continue
        found = getattr(today, node.name, None)
        if found is None:
            yield node.name
        elif isinstance(node, ast.ClassDef):
            yield from (f"{node.name}.{name}" for name in missing_names(node.body, found))
        elif callable(found):
            accepted = {"self", "cls", *inspect.signature(found).parameters}
            yield from (
                f"{node.name}({each.arg})" for each in node.args.args + node.args.kwonlyargs if each.arg not in accepted
            )


@pytest.mark.parametrize("module", API_MODULES)
def test_public_names_and_arguments_exist(old, module):
    path = old / f"{module.replace('.', '/')}.py"
    tree = ast.parse(path.read_text())
    today = importlib.import_module(MOVED_MODULES.get(module, module))
    exported = [
        name.value
        for node in tree.body
        if isinstance(node, ast.Assign) and ast.unparse(node.targets[0]) == "__all__"
        for name in node.value.elts
    ]

    # The list of aliases names old spellings only to advise against them.
    taught = (page.read_text() for page in pages(old) if page.name != "aliases.md")
    documented = set(re.findall(r"\w+", " ".join(taught)))
    definitions = [node for node in tree.body if getattr(node, "name", "") in documented]

    assert list(missing_names(definitions, today)) == []
    assert [name for name in documented.intersection(exported) if not hasattr(today, name)] == []
