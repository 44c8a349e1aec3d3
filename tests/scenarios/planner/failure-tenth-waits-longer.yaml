why: Each failover is delayed longer than the previous one, up to a minute.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, failed_over_h_ago: [0.05, 0.04, 0.03, 0.02, 0.01, 0.009, 0.008, 0.007, 0], resources: {APP: }}
event: [APP fails]
plan:
  - look again at 12:01
because:
  - a group waits for that moment
then: {SQL: NODE1}
