why: Two resources whose possible owners have nothing else in common keep the group where it is.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, resources: {DISK: {possible: [NODE1, NODE2]}, APP: {possible: [NODE1, NODE3]}}}
event: [APP fails]
plan:
  - deny SQL
because:
  - 'APP failed; but no other node can take it: NODE2 is no possible owner of APP; NODE3 is no possible owner of DISK'
then: {SQL: NODE1}
