why: If no preferred owner is up, the best possible node is any of the others.
given:
  nodes: {NODE1: down, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE2, preferred: [NODE1], resources: {APP: }}
event: [SQL moves, SQL is released]
plan:
  - assign SQL to NODE3
because:
  - ada moved it; NODE3 is the only other node that can take it; NODE1 is down
then: {SQL: NODE3}
