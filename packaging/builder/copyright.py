"""Writes the copyright file of the packages, and copies the licence texts of the bundled components.

Usage: ``copyright.py CONDA_PREFIX SITE_PACKAGES DOC_DIRECTORY``.
"""

import json
import shutil
import sys
from collections.abc import Iterator
from importlib import metadata
from pathlib import Path

HEADER = """\
clussvc
Copyright (C) the authors of clussvc.

The project has no licence. No right to use or redistribute it is granted.

The package also contains the components below, each under its own licence.
The licence texts of the interpreter and its libraries are in the directory
"licenses" beside this file. Those of the Python packages are in the *.dist-info
directories in /usr/lib/clussvc/shipped/lib/python3.*/site-packages. On Debian,
/usr/share/common-licenses has the Apache-2.0 and LGPL-3 texts too.
"""


def interpreter(prefix: Path, texts: Path) -> Iterator[str]:
    """Yield a line for each conda package, and copy its licence texts."""
    for path in sorted(prefix.glob("conda-meta/*.json")):
        package = json.loads(path.read_text())
        source = Path(package["extracted_package_dir"], "info", "licenses")
        if source.is_dir():
            shutil.copytree(source, texts / package["name"])
        yield f"{package['name']} {package['version']}: {package['license']}"


def python_packages(site: Path) -> Iterator[str]:
    """Yield a line for each Python package."""
    for each in sorted(metadata.distributions(path=[str(site)]), key=lambda each: each.name.lower()):
        if each.name == "clussvc":
            continue
        fields = each.metadata
        classifiers = [text.split(" :: ")[-1] for text in fields.get_all("Classifier", []) if "License ::" in text]
        licence = fields.get("License-Expression") or ", ".join(classifiers) or fields.get("License")
        if not licence:
            sys.exit(f"copyright.py: {each.name} declares no licence, so it cannot be bundled")
        yield f"{each.name} {each.version}: {licence.splitlines()[0]}"


if __name__ == "__main__":
    conda_prefix, site_packages, docs = map(Path, sys.argv[1:])
    lines = [HEADER, *interpreter(conda_prefix, docs / "licenses"), "", *python_packages(site_packages), ""]
    (docs / "copyright").write_text("\n".join(lines))
