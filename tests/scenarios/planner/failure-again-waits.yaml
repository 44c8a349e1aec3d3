why: The second failover is delayed, so that a cluster-wide problem does not use up all failovers at once.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, preferred: [NODE1, NODE2, NODE3], resources: {APP: }}
event: [APP fails, everything settles, APP fails]
plan:
  - look again at 12:00:01
because:
  - a group waits for that moment
then: {SQL: NODE2}
