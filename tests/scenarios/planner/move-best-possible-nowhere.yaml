why: If no other node can take a moving group, it returns to its last owner.
given:
  nodes: {NODE1: up, NODE2: down, NODE3: paused}
  groups:
    SQL: {owner: NODE1, resources: {APP: }}
event: [SQL moves, SQL is released]
plan:
  - assign SQL to NODE1
because:
  - 'ada moved it; no other node can take it: NODE2 is down; NODE3 is paused; it returns to NODE1'
then: {SQL: NODE1}
