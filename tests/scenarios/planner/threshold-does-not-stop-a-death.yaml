why: The groups of a failed node are always reassigned, regardless of the failover threshold.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, threshold: 1, failed_over_h_ago: [1], resources: {APP: }}
event: [NODE1 dies]
plan:
  - assign SQL to NODE2
because:
  - NODE1 went down; NODE2 is one of the nodes that can take it
then: {SQL: NODE2}
