why: A group that an earlier release has halted is retried once a failover would be allowed again.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, halted: true, threshold: 2, failed_over_h_ago: [2, 1], resources: {IP: {state: Offline}, APP: {state: Failed}}}
plan:
  - bring APP online again
because:
  - its group was kept offline
then: {SQL: NODE1}
