"""How secrets are shown and marked. Commands import this without the slow patterns of :mod:`.secrets`."""

from typing import Final

MASK: Final = "***"
"""The text shown in place of a secret."""
SECRET_PROPERTIES: Final = "SecretProperties"  # noqa: S105
"""The common property that lists the private properties which the user has marked as secret."""
