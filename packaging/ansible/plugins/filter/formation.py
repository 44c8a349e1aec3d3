"""Ansible filter that decides whether a cluster may be created, and through which member new nodes join."""

DOCUMENTATION = """
name: formation
short_description: Decide how the role clussvc.cluster.node forms or extends a cluster
description: Used by the role. A cluster is created only if every host has answered that it has no cluster data.
author: The clussvc project
positional: cluster, batch
options:
  _input: {description: The results of a loop of M(clussvc.cluster.node_info) over all hosts., type: list}
  cluster: {description: The cluster's name., type: str}
  batch: {description: The hosts that the play works on now., type: list}
"""

RETURN = """
_value: {description: The keys C(problem) / C(members) / C(founder) / C(sponsor)., type: dict}
"""


def _problem(answers, cluster, batch):
    """Return why nothing may be done, or an empty string."""
    members = {host: each for host, each in answers.items() if each.get("cluster_id")}
    if len({each["cluster_id"] for each in members.values()}) > 1:
        listed = ", ".join(f"{host} in {each['cluster']} ({each['cluster_id']})" for host, each in members.items())
        return f"The hosts are nodes of different clusters: {listed}. Give each cluster its own inventory group."
    if members:
        names = sorted({each["cluster"] for each in members.values()})
        if cluster.casefold() in (name.casefold() for name in names):
            return ""
        return f"The hosts are nodes of the cluster {names[0]}, not {cluster}. Correct clussvc_cluster."
    for host, each in answers.items():
        if each.get("member") is not False:
            return (
                f"No cluster is created, because {host} could not be checked and may be a node of one. "
                f"Make it respond and repeat the play. The error was: {each.get('msg', 'none')}"
            )
        if each["leftovers"]:
            return (
                f"No cluster is created, because {host} has the data of a node. Restore its /etc/clussvc/node.toml, "
                "or discard the data with 'cluster node /forcecleanup'."
            )
    first = next(iter(answers))
    return "" if first in batch else f"The cluster must be created on {first}. Include that host in the play."


def formation(results, cluster, batch):
    """Return the ``members``, the ``founder`` of a new cluster and the ``sponsor`` of new nodes, or a ``problem``."""
    answers = {each["item"]: each for each in results}
    problem = _problem(answers, str(cluster), batch)
    if problem:
        return {"problem": problem, "members": [], "founder": "", "sponsor": ""}
    members = [host for host, each in answers.items() if each.get("cluster_id")]
    founder = "" if members else next(iter(answers))
    # The role starts the stopped members of the batch, so they can gain quorum.
    sponsor = founder or min(members, key=lambda host: (not answers[host]["quorum"], host not in batch))
    return {"problem": "", "members": members or [founder], "founder": founder, "sponsor": sponsor}


class FilterModule:
    def filters(self):
        return {"formation": formation}
