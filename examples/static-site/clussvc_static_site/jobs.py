"""Work that runs on a node, in a process of its own."""

from pathlib import Path

from clussvc.plugin.jobs import Job, job


@job(limit_s=30)
def inspect(job: Job) -> dict[str, int]:
    """Return the size of each file at the top of the site."""
    files = [path for path in Path(str(job.values["Directory"])).iterdir() if path.is_file()]
    return {path.name: path.stat().st_size for path in files}
