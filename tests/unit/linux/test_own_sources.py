"""A process imports the modules with which it has started, whatever happens to their files."""

import importlib
import shutil
import sys

import pytest

from clussvc.linux.process import own_sources


@pytest.fixture
def package(tmp_path, monkeypatch):
    package = tmp_path / "product"
    (package / "part").mkdir(parents=True)
    for name in ("__init__", "part/__init__", "part/late"):
        (package / f"{name}.py").write_text(f"VALUE = 'old {name} é'\n")
    monkeypatch.setattr(own_sources, "_ROOT", tmp_path)
    monkeypatch.setattr(own_sources, "PACKAGES", ("product",))
    monkeypatch.setattr(own_sources, "FREE_BYTES_MIN", 0)
    monkeypatch.setattr(sys, "meta_path", [*sys.meta_path])
    yield package
    for name in ("product", "product.part", "product.part.late"):
        sys.modules.pop(name, None)


@pytest.mark.parametrize("text", ["VALUE = 'new'", "VALUE = 'half", None])
def test_a_changed_or_deleted_module_comes_from_the_copy(package, tmp_path, text):
    own_sources.pin_sources(tmp_path / "run")
    if text is None:
        shutil.rmtree(package)
    else:
        (package / "part/late.py").write_text(text)

    assert importlib.import_module("product.part.late").VALUE == "old part/late é"


def test_a_module_of_the_next_release_is_not_found(package, tmp_path):
    own_sources.pin_sources(tmp_path / "run")
    (package / "added.py").touch()

    with pytest.raises(ModuleNotFoundError):
        importlib.import_module("product.added")


def test_a_process_of_the_next_release_replaces_the_copy_without_harm(package, tmp_path):
    own_sources.pin_sources(tmp_path / "run")
    (package / "part/late.py").write_text("VALUE = 'new'")
    own_sources.pin_sources(tmp_path / "run")
    del sys.meta_path[0]

    assert len(list((tmp_path / "run").iterdir())) == 1
    assert importlib.import_module("product.part.late").VALUE == "old part/late é"


def test_on_a_full_disk_only_changed_modules_are_refused(package, tmp_path, monkeypatch):
    monkeypatch.setattr(own_sources, "FREE_BYTES_MIN", 1 << 70)
    own_sources.pin_sources(tmp_path / "run")
    (package / "part/late.py").write_text("VALUE = 'new'")

    assert importlib.import_module("product.part").VALUE.startswith("old")
    with pytest.raises(ImportError, match="Restart the cluster service"):
        importlib.import_module("product.part.late")
