why: Moves caused by a clean stop do not count as failovers.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, threshold: 1, resources: {APP: }}
event: [NODE1 is being stopped, everything settles, NODE1 has stopped, APP fails]
plan:
  - move SQL NODE2 -> NODE3 (a resource failed)
because:
  - APP failed; NODE3 is the only other node that can take it; NODE1 is down
then: {SQL: NODE3}
