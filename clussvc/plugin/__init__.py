"""The public interface for plug-ins: everything that a package with resource types may import.

The modules of this package re-export names whose own modules may move between releases. See docs/plugins/index.md.
"""

from typing import Final

API_VERSION: Final = 3
"""Raised when the interface gains something. A plug-in written for a lower version keeps working."""
