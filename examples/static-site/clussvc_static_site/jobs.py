"""Work that runs on a node, in a process of its own."""

from clussvc.plugin.jobs import Job, job
from clussvc.plugin.paths import GuardedPath


@job(limit_s=30)
def inspect(job: Job) -> dict[str, int]:
    """Return the size of each file at the top of the site."""
    directory = GuardedPath(str(job.values["Directory"]))  # A job runs as root, and the site may be another user's.
    files = [path for path in directory.iterdir() if path.is_file()]
    return {path.name: path.stat().st_size for path in files}
