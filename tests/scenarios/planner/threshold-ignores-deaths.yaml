why: A node failure is not the group's fault, so it does not count towards the threshold.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, threshold: 1, resources: {APP: }}
event: [NODE1 dies, everything settles, APP fails]
plan:
  - move SQL NODE2 -> NODE3 (a resource failed)
because:
  - APP failed; NODE3 is the only other node that can take it; NODE1 is down
then: {SQL: NODE3}
