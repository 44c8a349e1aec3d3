why: If another node starts first, it takes the groups of the last node that stopped.
given:
  nodes: {NODE1: up, NODE2: down}
  groups:
    SQL: {owner: NODE1, resources: {APP: }}
event: [NODE1 is being stopped, everything settles, NODE1 has stopped, NODE2 returns]
plan:
  - assign SQL to NODE2
because:
  - NODE1 was stopped; NODE2 is the only other node that can take it
then: {SQL: NODE2}
