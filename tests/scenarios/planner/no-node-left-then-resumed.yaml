why: A blocked group is assigned as soon as a node can take it.
given:
  nodes: {NODE1: up, NODE2: paused, NODE3: down}
  groups:
    SQL: {owner: NODE1, resources: {APP: }}
event: [NODE1 dies, NODE2 is resumed]
plan:
  - assign SQL to NODE2
because:
  - NODE1 went down; NODE2 is the only node that can take it; NODE3 is down
then: {SQL: NODE2}
