why: A cluster whose only node is not up yet places nothing.
given:
  nodes: {NODE1: joining}
  groups:
    SQL: {}
plan:
  - nobody takes SQL
because:
  - 'no node can take it: NODE1 is joining'
then: {SQL: null}
