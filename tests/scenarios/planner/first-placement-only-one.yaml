why: In a single-node cluster, a new group goes to that node.
given:
  nodes: {NODE1: up}
  groups:
    SQL: {}
plan:
  - assign SQL to NODE1
because:
  - the group was created; NODE1 is the only node that can take it
then: {SQL: NODE1}
