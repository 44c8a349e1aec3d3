why: The search for the best possible node starts at the top of the list, not after the current owner.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE2, preferred: [NODE1, NODE2, NODE3], resources: {APP: }}
event: [SQL moves, SQL is released]
plan:
  - assign SQL to NODE1
because:
  - ada moved it; NODE1 is the first other preferred owner that can take it
then: {SQL: NODE1}
