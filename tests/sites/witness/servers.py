"""SeaweedFS and Azurite on a lab machine, which has no route out of the lab. ``script/test-sites`` installs them."""

import base64
import hashlib
import hmac
import json
import os
import secrets
import subprocess
from pathlib import Path
from urllib.parse import urlencode

import pytest

from cluster_cli.lab.lab import NETWORK, eventually
from tests.adapters.consensus.devices.stores.fake_store import write_certificate

CACHE = Path(os.environ.get("CLUSSVC_TEST_CACHE", "/var/cache/clussvc-tests"))
WEED = CACHE / "seaweedfs/bin/weed"
AZURITE = CACHE / "azurite/node_modules/.bin/azurite-blob"
START_TIMEOUT_S = 180.0


class Server:
    """A store with TLS and a bucket or container named ``ties``."""

    program: Path
    host: int
    wrong_credential: str
    credential: str
    url: str

    def __init__(self, lab):
        if not self.program.exists():
            pytest.skip(f"{self.program} is missing; run script/test-sites")
        name, self.address = type(self).__name__.lower(), f"{NETWORK}.{self.host}"
        self.directory = lab.directory / name
        self.directory.mkdir()
        self.certificate, _ = write_certificate(self.directory, self.address)
        self._machine = lab.add_machine(name)
        lab.plug(f"st{self.host}", self._machine, address=self.address, mac=f"02:77:00:00:01:{self.host:02x}")

    def _start(self, *arguments, **variables):
        # The server gets its own /tmp for its sockets, and its own PID namespace so that nothing of it is left.
        isolated = ("unshare", "--mount", "--pid", "--fork", "--kill-child", "sh", "-c")
        words = self._machine.enter(*isolated, 'mount -t tmpfs none /tmp && exec "$@"', "sh", str(self.program))
        with (self.directory / "server.log").open("wb") as log:
            self.process = subprocess.Popen(
                ["setpriv", "--pdeathsig", "KILL", "--", *words, *arguments],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                cwd=self.directory,
                env={"PATH": os.environ["PATH"], **variables},
            )

    def _curl(self, *arguments):
        words = self._machine.enter("curl", "-sf", "-m", "20", "--cacert", str(self.certificate), *arguments)
        return subprocess.run(words, capture_output=True, check=False, env={"PATH": os.environ["PATH"]}).returncode == 0

    def close(self):
        self.process.kill()
        self.process.wait()


class SeaweedFs(Server):
    program, host = WEED, 93
    credential, wrong_credential = "dummy:dummy-secret", "dummy:wrong-secret"

    def __init__(self, lab):
        super().__init__(lab)
        self._endpoint = f"https://{self.address}:8333"
        self.url = f"s3://ties/lab?endpoint={self._endpoint}&ca={self.certificate}"
        identities = [
            {"name": name, "credentials": [{"accessKey": name, "secretKey": "dummy-secret"}], "actions": actions}
            for name, actions in (("dummy", ["Read", "Write", "List"]), ("admin", ["Admin"]))
        ]
        (self.directory / "keys.json").write_text(json.dumps({"identities": identities}))
        self._start(
            *("server", "-s3", "-dir=/tmp", f"-ip={self.address}", "-volume.max=30", "-master.volumeSizeLimitMB=8"),
            *("-master.telemetry=false", "-s3.config=keys.json", "-s3.cert.file=store.crt", "-s3.key.file=store.key"),
        )

    def wait_ready(self):
        eventually(lambda: self._signed("PUT", "ties"), "SeaweedFS creates a bucket", timeout_s=START_TIMEOUT_S)
        self._wait_writable()

    def _wait_writable(self):
        """Wait for a first conditional write, which takes many seconds."""
        eventually(
            lambda: self._signed("PUT", f"ties/{secrets.token_hex(8)}", "x"),
            "SeaweedFS stores an object",
            timeout_s=START_TIMEOUT_S,
        )

    def empty(self):
        assert self._signed("DELETE", "ties") and self._signed("PUT", "ties")
        self._wait_writable()

    def _signed(self, method, path, body=""):
        digest = f"x-amz-content-sha256: {hashlib.sha256(body.encode()).hexdigest()}"
        signing = (
            "--aws-sigv4",
            "aws:amz:us-east-1:s3",
            "--user",
            "admin:dummy-secret",
            "-H",
            "If-None-Match: *",
            "-H",
            digest,
        )
        return self._curl(*signing, "-X", method, *(("-d", body) if body else ()), f"{self._endpoint}/{path}")


class Azurite(Server):
    program, host = AZURITE, 94
    credential, wrong_credential = (base64.b64encode(each).decode() for each in (b"dummy-key" * 4, b"wrong-key" * 4))

    def __init__(self, lab):
        super().__init__(lab)
        self._endpoint = f"https://{self.address}:10000/dummy"
        self.url = f"azure://dummy/ties/lab?endpoint={self._endpoint}&ca={self.certificate}"
        self._start(
            *("--blobHost", self.address, "--inMemoryPersistence", "--disableTelemetry", "--silent"),
            *("--cert", "store.crt", "--key", "store.key"),
            AZURITE_ACCOUNTS=f"dummy:{self.credential}",
        )

    def wait_ready(self):
        eventually(lambda: self._container("PUT"), "Azurite creates a container", timeout_s=START_TIMEOUT_S)

    def empty(self):
        assert self._container("DELETE") and self._container("PUT")

    def sas(self, permissions="rwd", expiry="2099-01-01T00:00:00Z"):
        """Return a shared access signature for the account."""
        fields = {"sp": permissions, "ss": "b", "srt": "co", "se": expiry, "sv": "2019-12-12"}
        text = f"dummy\n{permissions}\nb\nco\n\n{expiry}\n\n\n{fields['sv']}\n"
        signature = hmac.digest(base64.b64decode(self.credential), text.encode(), "sha256")
        return urlencode({**fields, "sig": base64.b64encode(signature)})

    def _container(self, method):
        url = f"{self._endpoint}/ties?restype=container&{self.sas()}"
        return self._curl("-X", method, "-H", "Content-Length: 0", url)
