why: A halted group is not retried immediately, or it would keep moving between nodes as before.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, halted: true, threshold: 2, failed_over_h_ago: [1, 0], resources: {APP: {state: Failed}}}
plan:
  - look again at 12:05
because:
  - a group waits for that moment
then: {SQL: NODE1}
