"""The contract tests of clussvc, and a test of this type's own."""

import getpass
import socket
import urllib.request

import pytest

from clussvc.plugin.testing import ProviderSpec, ResourceContract

DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class TestStaticSite(ResourceContract):
    type_name = "Static Site"

    @pytest.fixture
    def values(self, tmp_path):
        (tmp_path / "index.html").write_text("Hello")
        with socket.create_server(("127.0.0.1", 0)) as unused:
            return {"Directory": str(tmp_path), "Port": unused.getsockname()[1], "User": getpass.getuser()}

    @pytest.fixture
    def providers(self):
        return [ProviderSpec(name="Address", type="IP Address", private={"Address": "127.0.0.1"})]

    @pytest.fixture
    def is_serving(self, values):
        def get_index():
            try:
                with DIRECT.open(f"http://127.0.0.1:{values['Port']}/", timeout=2) as response:
                    return response.read() == b"Hello"
            except OSError:
                return False

        return get_index

    def test_it_fails_without_its_directory(self, harness, resource, tmp_path):
        harness.start(resource)
        tmp_path.rename(f"{tmp_path}-moved")
        assert harness.failure(resource)
