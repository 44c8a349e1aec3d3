why: In a single-node cluster, a failed group stays on its node.
given:
  nodes: {NODE1: up}
  groups:
    SQL: {owner: NODE1, resources: {APP: }}
event: [APP fails]
plan:
  - deny SQL
because:
  - APP failed; but there is no other node
then: {SQL: NODE1}
