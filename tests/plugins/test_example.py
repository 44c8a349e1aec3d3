"""The example plug-in installs with pip and passes its tests, and the contract tests find the usual mistakes."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.suite("services")

EXAMPLE = Path(__file__).parents[2] / "examples/static-site"

MISTAKES = {
    "test_only_the_public_interface_is_imported": ("import sys\n", "import sys\nimport clussvc.model.config\n"),
    "test_odd_values_do_not_crash_the_check": ('.startswith("/")', '[0] == "/"'),
    "test_the_type_and_its_properties_are_described": (', doc="The TCP port."', ""),
}
"""The test that must fail after each replacement in the type's source."""

LEAKING_TYPE = """
class StaticSite(StaticSite):
    def online(self):
        open(self.resource.properties["Directory"] + "/serving", "w").close()
    def terminate(self):
        __import__("pathlib").Path(self.resource.properties["Directory"], "serving").unlink(missing_ok=True)
    offline = terminate
    def is_alive(self):
        return True
    looks_alive = is_alive
"""
LEAKING_TEST = """
class TestLeak(TestStaticSite):
    @pytest.fixture
    def is_serving(self, tmp_path):
        return (tmp_path / "serving").exists
"""


@pytest.fixture(scope="module")
def installation(tmp_path_factory):
    directory = tmp_path_factory.mktemp("example")
    source = shutil.copytree(EXAMPLE, directory / "source")
    offline = ("--no-index", "--no-build-isolation", "--no-deps", "--no-cache-dir", "--disable-pip-version-check")
    subprocess.run([sys.executable, "-m", "pip", "install", *offline, "-t", directory / "site", source], check=True)
    return directory


@pytest.fixture
def package(installation, tmp_path):
    return shutil.copytree(installation, tmp_path / "package")


def run(package, *arguments):
    environment = {key: value for key, value in os.environ.items() if not key.startswith("PYTEST_")}
    return subprocess.run(
        [sys.executable, "-P", "-m", *arguments],
        cwd=package / "source",
        env=environment | {"PYTHONPATH": str(package / "site"), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"},
        capture_output=True,
        text=True,
        check=False,
    )


def run_tests(package, *arguments):
    return run(package, "pytest", "-q", "-rf", f"--basetemp={package}/t", *arguments)


def test_the_example_passes_its_tests(package):
    done = run_tests(package)

    assert done.returncode == 0, done.stdout + done.stderr
    assert "12 passed" in done.stdout


def test_its_command_and_template_are_found(package):
    assert "List the files" in run(package, "cluster_cli", "static-site", "--help").stdout
    assert "directory" in run(package, "cluster_cli", "template", "show", "static-site").stdout


@pytest.mark.suite("adapters")
def test_the_contract_finds_mistakes(package):
    """The last mistake is a type that changes the system without an undo record, and still opts in to suspension."""
    module = package / "site/clussvc_static_site/resource.py"
    source = module.read_text()
    for old, new in MISTAKES.values():
        assert old in source
        source = source.replace(old, new)
    module.write_text(source + LEAKING_TYPE)
    with (package / "source/tests/test_static_site.py").open("a") as tests:
        tests.write(LEAKING_TEST)
    expected = {
        *MISTAKES,
        "test_it_is_cleaned_up_after_a_crash_of_the_monitor",
        "test_it_stops_serving_when_the_lease_expires",
    }

    done = run_tests(package, "-k", f"TestLeak and ({' or '.join(expected)})")

    failed = {line.split("::")[2].split()[0] for line in done.stdout.splitlines() if line.startswith("FAILED")}
    assert expected == failed, done.stdout + done.stderr
