why: A node that rejoins before its groups were reassigned gets them back.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, preferred: [NODE2, NODE1], resources: {APP: }}
event: [NODE1 dies, NODE1 returns]
plan:
  - assign SQL to NODE1
because:
  - NODE1 was also its previous owner
then: {SQL: NODE1}
