why: A node's word that it has stopped releases what it still held, and counts no failover.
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
