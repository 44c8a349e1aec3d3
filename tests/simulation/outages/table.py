"""The outage table that a node would have after the log of a simulated cluster."""

from clussvc.model.outages.outage import Outage
from clussvc.state.apply.entry import apply
from tests.adapters.consensus.database.fake import MemoryOutages
from tests.simulation.world import World


def outage_table(world: World) -> MemoryOutages:
    """Return the table."""
    table, config = MemoryOutages(), None
    for index, (proposal, after, _) in enumerate(world.entries, 1):
        table.add(index, proposal, apply(config, proposal))
        config = after
    return table


def recorded_outages(world: World) -> list[Outage]:
    """Return its outages, oldest first."""
    return [row.outage for row in outage_table(world).read().rows]
