why: If no possible owner is up, the group waits, and the reason names the nodes.
given:
  nodes: {NODE1: up, NODE2: down, NODE3: up}
  groups:
    SQL: {owner: NODE1, resources: {APP: {possible: [NODE1, NODE2]}}}
event: [APP must not run on NODE1, SQL is released]
plan:
  - nobody takes SQL
because:
  - 'no other node can take it: NODE2 is down; NODE3 is not a possible owner of APP'
then: {SQL: null}
