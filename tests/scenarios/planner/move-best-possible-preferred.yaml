why: The best possible node is the first preferred owner other than the current owner.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, preferred: [NODE1, NODE3, NODE2], resources: {APP: }}
event: [SQL moves, SQL is released]
plan:
  - assign SQL to NODE3
because:
  - ada moved it; NODE3 is the first other preferred owner that can take it
then: {SQL: NODE3}
