"""The node queries for jobs that release 0.3.0 asks and answers."""

from typing import Final

JOB_TOPICS: Final = {"postgresql": "database job", "file-server": "domain job"}
"""The topic for the jobs of a package, by its word. Its questions do not name the package."""
