why: A resource failure without another candidate leaves the group where it is, and it is not halted.
given:
  nodes: {NODE1: up, NODE2: paused, NODE3: down}
  groups:
    SQL: {owner: NODE1, resources: {APP: }}
event: [APP fails]
plan:
  - deny SQL
because:
  - 'APP failed; but no other node can take it: NODE2 is paused; NODE3 is down'
then: {SQL: NODE1}
