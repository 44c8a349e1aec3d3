"""The guide to virtual machines and clouds, with the fake EC2 on the router."""

import importlib.util
import shlex
import sys

from tests.guides.catalog import DOCS, Guide, new_lab, run
from tests.sites.cloud.fake_ec2 import PORT
from tests.sites.cloud.isolation import ENVIRONMENT

BOTOCORE = importlib.util.find_spec("botocore")
EXPORTS = shlex.join(f"{name}={value}" for name, value in ENVIRONMENT.items())
FAKE = f"{sys.executable} -m tests.sites.cloud.fake_ec2 10.77.1.11 10.77.2.12 10.77.3.13"

GUIDES = (
    Guide(
        page="how-to/clouds.md#nodes-on-virtual-machines-and-clouds",
        needs=("curl", BOTOCORE.origin if BOTOCORE else "the Python package botocore"),
        setup=run("host", f"unset ${{!AWS_@}}; export {EXPORTS}")
        + new_lab("--sites 1,1,1 --cluster vm")
        + run("router", f"(cd {DOCS.parent} && setsid --fork {FAKE} >/dev/null 2>&1)")
        + run(f"router wait expect=:{PORT}", "ss -ltn"),
        substitutions={"Region=eu-central-1": f"Region=eu-central-1 ApiEndpoint=http://10.77.0.1:{PORT}"},
    ),
)
