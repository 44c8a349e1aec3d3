"""The guides that ``script/test-file-servers`` runs. Each module of this package lists its own in ``GUIDES``."""

import importlib
import pkgutil

FILE_SERVER_GUIDES = tuple(
    guide
    for module in pkgutil.iter_modules(__path__)
    for guide in importlib.import_module(f"{__name__}.{module.name}").GUIDES
)
