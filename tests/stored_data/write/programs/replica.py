"""A resource script for a replica without data. The primary reports all other nodes as in sync."""

from pathlib import Path

from clussvc.plugin.replication import Observation, ReplicaConnection

KEEPS_ACKNOWLEDGED = True
RUNNING = set()


def online(resource):
    RUNNING.add(resource.name)


def offline(resource):
    terminate(resource)


def terminate(resource):
    RUNNING.discard(resource.name)


def looks_alive(resource):
    return resource.name in RUNNING


def is_alive(resource):
    return looks_alive(resource)


def promote(resource):
    pass


def demote(resource):
    pass


def follow(resource, leader):
    pass


def replication_position(resource):
    return "1"


def has_position(resource, position):
    return True


def observe_replicas(resource):
    nodes = [f"NODE{path.name[1:]}" for path in Path("/var/local").glob("n?")]
    others = [ReplicaConnection(name=node, confirmed=1) for node in nodes if node != resource.node_name]
    return Observation(written=1, replicas=others)


def set_commit_rule(resource, rule):
    pass
