why: The last node to stop gets its groups back when it starts again.
given:
  nodes: {NODE1: up, NODE2: down}
  groups:
    SQL: {owner: NODE1, resources: {APP: }}
event: [NODE1 is being stopped, everything settles, NODE1 has stopped, NODE1 returns]
plan:
  - assign SQL to NODE1
because:
  - NODE1 was also its previous owner
then: {SQL: NODE1}
