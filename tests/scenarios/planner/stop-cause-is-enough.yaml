why: A node's report that it has stopped releases its remaining groups, and does not count as a failover.
given:
  nodes: {NODE1: up, NODE2: up}
  groups:
    SQL: {owner: NODE1, resources: {APP: }}
event: [NODE1 has stopped]
plan:
  - assign SQL to NODE2
because:
  - NODE1 was stopped; NODE2 is the only node that can take it
then: {SQL: NODE2}
