"""Random constraints, and a plain restatement of their rules that does not use the code under test."""

from collections import Counter

from clussvc.model.states import ResourceState

KINDS = ("FirmDependencies", "FirmLocalDependencies", "SoftDependencies", "SoftLocalDependencies")


def draw_constraints(rng, earlier):
    """Return common properties for a group that may depend on the ``earlier`` groups."""
    common = {"Priority": rng.choice([1000, 2000, 2000, 3000])}
    for provider in rng.sample(earlier, min(len(earlier), rng.choice([0, 1, 1, 2]))):
        (kind,) = rng.choices(KINDS, [3, 3, 1, 1])
        common[kind] = (*common.get(kind, ()), provider)
    if rng.random() < 0.6:
        common["Uses"] = (f"slots={rng.choice([1, 1, 2])}",)
    if rng.random() < 0.4:
        common[rng.choice(["StrictAntiAffinity", "AntiAffinityClassNames"])] = ("apart",)
    return common


def is_online(config, group):
    return {each.state for each in config.resources_of(group.id)} == {ResourceState.ONLINE}


def providing(config, name, node=None):
    """Return the group or instances of that name that are online, on one node or anywhere."""
    provider = config.group_named(name)
    members = (each for each in config.groups.values() if provider.id in (each.id, each.instance_of))
    return [each for each in members if node in (None, each.owned) and is_online(config, each)]


def missing_providers(config, group, node):
    needs = [(each, None) for each in group.firm_dependencies] + [
        (each, node) for each in group.firm_local_dependencies
    ]
    return [name for name, where in needs if not providing(config, name, where)]


def _figures(texts):
    return Counter({name: int(amount) for name, amount in (each.split("=") for each in texts)})


def fits(config, group, node, others):
    others = [each for each in others if each.id != group.id]
    if any(set(group.strict_anti_affinity) & set(each.strict_anti_affinity) for each in others):
        return False
    limits, used = _figures(config.nodes[node].limits), sum((_figures(each.uses) for each in others), Counter())
    return all(used[name] + amount <= limits[name] for name, amount in _figures(group.uses).items() if name in limits)


def nodes_that_could_run(config, group):
    """Return the nodes on which an idle group could start now, without displacing anything."""
    found = []
    for node in (each.id for each in config.nodes.values() if each.up and not each.paused):
        there = config.groups_owned_by(node)
        wanted = [each for each in there if any(one.persistent_state for one in config.resources_of(each.id))]
        # A group keeps its room while it waits for a failed provider.
        failures = any(each.state is ResourceState.FAILED for each in config.resources.values())
        using = [each for each in wanted if failures or not each.waiting]
        allowed = all(node in (each.possible_owners or config.nodes) for each in config.resources_of(group.id))
        taken = group.instance_of and any(each.instance_of == group.instance_of and each is not group for each in there)
        if allowed and not taken and not missing_providers(config, group, node) and fits(config, group, node, using):
            found.append(node)
    return found
