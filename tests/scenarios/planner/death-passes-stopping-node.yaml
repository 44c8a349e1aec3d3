why: A node that is stopping receives no groups.
given:
  nodes: {NODE1: up, NODE2: stopping, NODE3: up}
  groups:
    SQL: {owner: NODE1, preferred: [NODE1, NODE2, NODE3], resources: {APP: }}
event: [NODE1 dies]
plan:
  - assign SQL to NODE3
because:
  - NODE1 went down; NODE3 is the next preferred owner that can take it; NODE2 is being stopped
then: {SQL: NODE3}
