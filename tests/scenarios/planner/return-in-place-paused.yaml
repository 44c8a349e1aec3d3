why: A paused node gets back the groups that it last owned.
given:
  nodes: {NODE1: up, NODE2: down}
  groups:
    SQL: {owner: NODE1, resources: {APP: }}
event: [NODE1 is paused, NODE1 dies, NODE1 returns]
plan:
  - assign SQL to NODE1
because:
  - NODE1 was also its previous owner
then: {SQL: NODE1}
