why: A paused node gets back the group that it has just released if no other node can take it.
given:
  nodes: {NODE1: paused, NODE2: down}
  groups:
    SQL: {owner: NODE1, resources: {APP: }}
event: [SQL moves, SQL is released]
plan:
  - assign SQL to NODE1
because:
  - 'ada moved it; no other node can take it: NODE2 is down; it returns to NODE1'
then: {SQL: NODE1}
