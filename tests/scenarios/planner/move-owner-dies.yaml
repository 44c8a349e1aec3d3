why: If the owner fails during a manual move, the group still goes to the requested target, and no failover is counted.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, preferred: [NODE1, NODE2], resources: {APP: }}
event: [SQL moves to NODE3, NODE1 dies]
plan:
  - assign SQL to NODE3
because:
  - ada moved it
then: {SQL: NODE3}
