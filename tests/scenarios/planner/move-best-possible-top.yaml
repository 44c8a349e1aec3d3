why: Best possible starts at the top, not below the present owner.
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
