why: After a power failure of all nodes, every group returns to its last owner.
given:
  nodes: {NODE1: up, NODE2: up}
  groups:
    SQL: {owner: NODE1, resources: {APP: }}
    WEB: {owner: NODE2}
event: [NODE1 dies, NODE2 dies, NODE2 returns, NODE1 returns]
plan:
  - assign SQL to NODE1
  - assign WEB to NODE2
because:
  - NODE1 was also its previous owner
  - NODE2 was also its previous owner
then: {SQL: NODE1, WEB: NODE2}
