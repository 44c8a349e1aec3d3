why: A group returns to its unstable owner, where it may be suspended.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, preferred: [NODE1, NODE2, NODE3]}
event: [NODE1 stalls 3 times every 1 h, NODE1 returns]
plan:
  - assign SQL to NODE1
because:
  - NODE1 was also its previous owner
then: {SQL: NODE1}
