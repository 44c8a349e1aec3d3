"""The guides that ``script/test-sites`` runs. Each module of this package lists its own in ``GUIDES``."""

import importlib
import pkgutil

SITE_GUIDES = tuple(
    guide
    for module in pkgutil.iter_modules(__path__)
    for guide in importlib.import_module(f"{__name__}.{module.name}").GUIDES
)
