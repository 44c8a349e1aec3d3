"""Commands in fresh containers, with the real podman and a registry on the loopback interface."""

import itertools
import json
import subprocess
import sys

import pytest

from clussvc.rollouts.deployment.node import launcher
from clussvc.system import codec
from tests.adapters.resources.types.application.test_commands import file, job
from tests.adapters.resources.types.container import image_registry
from tests.adapters.resources.types.container.test_container import image, left, real  # noqa: F401

pytestmark = real

REGISTRY = "127.0.0.1:5000"
IMAGE = f"{REGISTRY}/app:2"
LOGIN = ("podman", "login", "--username=deploy", "--password=dummy")
SESSION = "/run/user/0"
"""The machine has its own /run."""


@pytest.fixture
def run(machine, site, image, tmp_path, monkeypatch):  # noqa: F811
    """A function that runs a script in an image that only the registry has, with the environment of a service."""
    numbers = itertools.count()

    def run_script(script, **values):
        record = launcher.record_of(tmp_path, str(next(numbers)))
        record.directory.mkdir(parents=True)
        record.renew(60)
        request = json.dumps(codec.to_plain(job("/busybox", "sh", "-c", script, Image=IMAGE, **values)))
        argv = [*machine[0], sys.executable, "-m", "clussvc.rollouts.deployment.node.main", record.directory]
        subprocess.run(argv, input=request, text=True, check=True)
        assert (left(site)[1:], site.run("podman", "ps", "--all", "--quiet")) == ([], "")
        assert not record.private.exists()
        return record.state()

    site.run("podman", "push", "--format=oci", image, f"dir:{tmp_path}/2")
    (tmp_path / "registries.conf").write_text(f'[[registry]]\nlocation = "{REGISTRY}"\ninsecure = true\n')
    monkeypatch.setenv("CONTAINERS_REGISTRIES_CONF", str(tmp_path / "registries.conf"))
    monkeypatch.setenv("HOME", str(tmp_path))
    for name in ("XDG_RUNTIME_DIR", "XDG_CONFIG_HOME", "REGISTRY_AUTH_FILE", "DOCKER_CONFIG"):
        monkeypatch.delenv(name, raising=False)
    with subprocess.Popen(
        [*machine[0], sys.executable, "-I", image_registry.__file__, "127.0.0.1", tmp_path], stdout=subprocess.PIPE
    ) as registry:
        try:
            registry.stdout.readline()
            yield run_script
        finally:
            registry.kill()
    site.run("podman", "rmi", "--ignore", IMAGE)
    site.run("rm", "-rf", SESSION)


@pytest.fixture
def private_registry(tmp_path):
    (tmp_path / "login").write_text("deploy:dummy")


def log_in_from_a_session(site):
    site.run("install", "-dm700", SESSION)
    site.run("env", f"XDG_RUNTIME_DIR={SESSION}", *LOGIN, REGISTRY)


def test_the_image_is_pulled_and_no_container_is_left(run):
    values = {"User": "1234", "SecretEnvironment": ("WORD=correct-horse",), "ConfigFiles": (file("/a", "b"),)}
    state = run("/busybox id -u; echo ${#WORD}; /busybox cat /a; exit 7", **values)
    assert (state.exit_status, state.stdout) == (7, "1234\n13\nb"), state
    assert "did not finish" in run("/busybox sleep 100", timeout_s=3).reason


def test_a_refused_pull_names_a_login_that_works(run, site, private_registry, tmp_path):
    assert f"podman login --authfile /root/.config/containers/auth.json {REGISTRY}" in run("true").reason

    site.run(*LOGIN, f"--authfile={tmp_path}/.config/containers/auth.json", REGISTRY)

    assert run("true").phase == "succeeded"


def test_the_login_of_roots_session_is_used(run, site, private_registry):
    log_in_from_a_session(site)

    assert run("true").phase == "succeeded"


def test_a_login_that_another_user_could_replace_is_not_used(run, site, private_registry):
    log_in_from_a_session(site)
    site.run("chown", "nobody", f"{SESSION}/containers")

    assert "podman login" in run("true").reason


def test_a_missing_tag_gets_no_advice_to_log_in(run, tmp_path):
    (tmp_path / "2/manifest.json").unlink()

    reason = run("true").reason

    assert "manifest unknown" in reason
    assert "podman login" not in reason
