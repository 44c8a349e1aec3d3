why: A paused preferred owner is skipped, and the reason is given.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: paused}
  groups:
    SQL: {owner: NODE1, preferred: [NODE1, NODE3, NODE2], resources: {APP: }}
event: [APP fails]
plan:
  - move SQL NODE1 -> NODE2 (a resource failed)
because:
  - APP failed; NODE2 is the next preferred owner that can take it; NODE3 is paused
then: {SQL: NODE2}
