"""The command ``cluster static-site files``, which the console offers too."""

from clussvc.plugin.commands import Screen, Session, argument, kinds, query, run_job, table


@query("static-site files")
@argument("resource", kinds.RESOURCE)
def files(session: Session, resource: str) -> Screen:
    """List the files that a site serves."""
    sizes = run_job(session.cluster, resource, "inspect")
    lines = table(["File", "Bytes"], [[name, str(size)] for name, size in sorted(sizes.items())], session.paint)
    return Screen(text="\n".join(lines), data=sizes)
