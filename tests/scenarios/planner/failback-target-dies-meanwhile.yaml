why: If the failback target fails again, the group returns to its last owner.
given:
  nodes: {NODE1: down, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE2, failback: true, preferred: [NODE1, NODE2], resources: {APP: }}
event: [NODE1 returns, it is decided, NODE1 dies, SQL is released]
plan:
  - assign SQL to NODE2
because:
  - 'failback: NODE1 can take it again and is preferred to NODE2, but NODE1 is down; it returns to NODE2'
then: {SQL: NODE2}
