why: A group that no node can take stays without an owner, and all reasons are given.
given:
  nodes: {NODE1: up, NODE2: paused, NODE3: down}
  groups:
    SQL: {owner: NODE1, resources: {APP: }}
event: [NODE1 dies]
plan:
  - nobody takes SQL
because:
  - 'no node can take it: NODE1 is down; NODE2 is paused; NODE3 is down'
then: {SQL: null}
