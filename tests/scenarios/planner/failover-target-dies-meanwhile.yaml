why: If the target fails before the group is released, another one is chosen, and both reasons are given.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, resources: {APP: }}
event: [APP fails, it is decided, NODE2 dies, SQL is released]
plan:
  - assign SQL to NODE3
because:
  - APP failed; NODE2 is the next node that can take it, but NODE2 is down; NODE3 is the only other node that can take it
then: {SQL: NODE3}
