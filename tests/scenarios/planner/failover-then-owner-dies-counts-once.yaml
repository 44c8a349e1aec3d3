why: A failover is counted when it is decided. It is not counted again if the owner fails before the release.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, preferred: [NODE1, NODE2], threshold: 2, resources: {APP: }}
event: [APP fails, it is decided, NODE1 dies]
plan:
  - assign SQL to NODE2
because:
  - APP failed; NODE2 is the next preferred owner that can take it
then: {SQL: NODE2}
