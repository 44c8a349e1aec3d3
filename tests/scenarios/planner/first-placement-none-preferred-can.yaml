why: If no preferred owner can take a new group, another node does, and the reason explains why.
given:
  nodes: {NODE1: down, NODE2: paused, NODE3: up}
  groups:
    SQL: {preferred: [NODE1, NODE2]}
plan:
  - assign SQL to NODE3
because:
  - the group was created; NODE3 is the only node that can take it; NODE1 is down; NODE2 is paused
then: {SQL: NODE3}
