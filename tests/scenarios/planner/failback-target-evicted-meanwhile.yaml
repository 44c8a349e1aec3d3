why: If the failback target is evicted during the move, the target is discarded and the group returns to its last owner.
given:
  nodes: {NODE1: down, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE2, failback: true, preferred: [NODE1, NODE2], resources: {APP: }}
event: [NODE1 returns, it is decided, NODE1 dies, NODE1 is evicted, SQL is released]
plan:
  - assign SQL to NODE2
because:
  - NODE2 was also its previous owner
then: {SQL: NODE2}
