why: The search wraps around at the end of the node list, and the reason names only the nodes that were skipped.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE3, preferred: [NODE1, NODE2], resources: {APP: }}
event: [NODE1 is paused, APP fails]
plan:
  - move SQL NODE3 -> NODE2 (a resource failed)
because:
  - APP failed; NODE2 is the next preferred owner that can take it; NODE1 is paused
then: {SQL: NODE2}
