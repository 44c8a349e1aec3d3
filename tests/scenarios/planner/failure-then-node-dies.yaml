why: A node failure supersedes a pending failover request.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, preferred: [NODE1, NODE2], resources: {APP: }}
event: [APP fails, NODE1 dies]
plan:
  - assign SQL to NODE2
because:
  - NODE1 went down; NODE2 is the next preferred owner that can take it
then: {SQL: NODE2}
