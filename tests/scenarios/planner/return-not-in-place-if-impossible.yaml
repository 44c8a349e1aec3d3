why: A node that may no longer own the group does not get it back.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, resources: {APP: }}
event: [NODE1 dies, APP must not run on NODE1, NODE1 returns]
plan:
  - assign SQL to NODE2
because:
  - NODE1 went down (it is silent); NODE2 is one of the nodes that can take it
then: {SQL: NODE2}
