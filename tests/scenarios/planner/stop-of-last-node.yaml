why: When the last node stops, its groups have no owner.
given:
  nodes: {NODE1: up, NODE2: down}
  groups:
    SQL: {owner: NODE1, resources: {APP: }}
event: [NODE1 is being stopped, SQL is released]
plan:
  - nobody takes SQL
because:
  - 'no other node can take it: NODE2 is down'
then: {SQL: null}
