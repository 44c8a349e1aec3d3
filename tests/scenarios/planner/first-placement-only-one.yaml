why: A new group goes to the only node there is.
given:
  nodes: {NODE1: up}
  groups:
    SQL: {}
plan:
  - assign SQL to NODE1
because:
  - the group was created; NODE1 is the only node that can take it
then: {SQL: NODE1}
