why: A target that fails before the group is released is replaced.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, resources: {APP: }}
event: [SQL moves to NODE3, NODE3 dies, SQL is released]
plan:
  - assign SQL to NODE2
because:
  - ada moved it, but NODE3 is down; NODE2 is the only other node that can take it
then: {SQL: NODE2}
