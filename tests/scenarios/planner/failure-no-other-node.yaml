why: If no other node can take a failed group, it stays on its owner and is not halted.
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
