why: Manual moves do not count towards the threshold.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, threshold: 1, resources: {APP: }}
event: [SQL moves to NODE2, everything settles, APP fails]
plan:
  - move SQL NODE2 -> NODE3 (a resource failed)
because:
  - APP failed; NODE3 is the next node that can take it
then: {SQL: NODE3}
