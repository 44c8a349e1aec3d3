"""Long tests of Samba, NFS and Active Directory. ``script/test-file-servers`` runs them."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from cluster_cli.lab.lab import Lab
from tests.cluster.conftest import directory, mark_machines  # noqa: F401
from tests.lab.domain_controller import PACKAGES, DomainController


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    mark_machines(items, Path(__file__).parent)


@pytest.fixture(scope="module")
def domain_lab(directory: Path) -> Iterator[Lab]:  # noqa: F811
    """Two machines without a cluster, and a client, whose DNS server is the domain controller of AD.EXAMPLE.COM."""
    if DomainController.missing():
        pytest.skip(f"a domain controller needs the packages {PACKAGES}")
    directory.chmod(0o755)  # Servers run under their own accounts.
    with Lab(directory=directory, nodes=2, own_files=True) as lab:
        DomainController(lab).serve_lab()
        yield lab


@pytest.fixture
def dc(domain_lab: Lab) -> Iterator[DomainController]:
    """The domain controller of ``domain_lab``. It is repaired after a test that stopped or disconnected it."""
    controller = domain_lab.servers[0]
    assert isinstance(controller, DomainController)
    yield controller
    controller.restore()
