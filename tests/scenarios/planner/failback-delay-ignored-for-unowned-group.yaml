why: The failback delay does not apply to a group without an owner.
given:
  nodes: {NODE1: up, NODE2: down, NODE3: down}
  groups:
    SQL: {preferred: [NODE1, NODE2], resources: {APP: }}
trials: {NODE1: [0, 9]}
plan:
  - assign SQL to NODE1
because:
  - the group was created; NODE1 is the first preferred owner that can take it
then: {SQL: NODE1}
