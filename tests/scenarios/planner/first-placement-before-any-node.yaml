why: No group is placed while the cluster's only node is not up yet.
given:
  nodes: {NODE1: joining}
  groups:
    SQL: {}
plan:
  - nobody takes SQL
because:
  - 'no node can take it: NODE1 is joining'
then: {SQL: null}
