"""Commands in fresh containers, with the real podman and a registry on the loopback interface."""

import json
import subprocess
import sys

from clussvc.rollouts.deployment.node import launcher
from clussvc.system import codec
from tests.adapters.resources.types.application.test_commands import file, job
from tests.adapters.resources.types.container import image_registry
from tests.adapters.resources.types.container.test_container import image, left, real  # noqa: F401


@real
def test_the_image_is_pulled_and_no_container_is_left(machine, site, image, tmp_path, monkeypatch):  # noqa: F811
    def run(script, **values):
        record = launcher.record_of(tmp_path, str(len(script)))
        record.directory.mkdir(parents=True)
        record.renew(60)
        request = json.dumps(
            codec.to_plain(job("/busybox", "sh", "-c", script, Image="127.0.0.1:5000/app:2", **values))
        )
        argv = [*machine[0], sys.executable, "-m", "clussvc.rollouts.deployment.node.main", record.directory]
        subprocess.run(argv, input=request, text=True, check=True)
        assert (left(site)[1:], site.run("podman", "ps", "--all", "--quiet")) == ([], "")
        assert not record.private.exists()
        return record.state()

    site.run("podman", "push", "--format=oci", image, f"dir:{tmp_path}/2")
    (tmp_path / "registries.conf").write_text('[[registry]]\nlocation = "127.0.0.1:5000"\ninsecure = true\n')
    monkeypatch.setenv("CONTAINERS_REGISTRIES_CONF", str(tmp_path / "registries.conf"))
    with subprocess.Popen(
        [*machine[0], sys.executable, "-I", image_registry.__file__, "127.0.0.1", tmp_path], stdout=subprocess.PIPE
    ) as registry:
        try:
            registry.stdout.readline()
            values = {"User": "1234", "SecretEnvironment": ("WORD=correct-horse",), "ConfigFiles": (file("/a", "b"),)}
            state = run("/busybox id -u; echo ${#WORD}; /busybox cat /a; exit 7", **values)
            assert (state.exit_status, state.stdout) == (7, "1234\n13\nb"), state
            assert "did not finish" in run("/busybox sleep 100", timeout_s=3).reason
        finally:
            registry.kill()
