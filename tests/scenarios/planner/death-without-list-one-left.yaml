why: If only one node can take the groups, the reason explains why the others cannot.
given:
  nodes: {NODE1: up, NODE2: paused, NODE3: up}
  groups:
    SQL: {owner: NODE1, resources: {APP: }}
event: [NODE1 dies]
plan:
  - assign SQL to NODE3
because:
  - NODE1 went down; NODE3 is the only node that can take it; NODE2 is paused
then: {SQL: NODE3}
