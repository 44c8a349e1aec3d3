why: If its resources have no other possible owner in common, a group stays on its node.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, resources: {DISK: {possible: [NODE1, NODE2]}, APP: {possible: [NODE1, NODE3]}}}
event: [APP fails]
plan:
  - deny SQL
because:
  - 'APP failed; but no other node can take it: NODE2 is not a possible owner of APP; NODE3 is not a possible owner of DISK'
then: {SQL: NODE1}
