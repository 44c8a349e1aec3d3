why: A group whose node failed moves to its next preferred owner that is up. A paused node is skipped.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: paused}
  groups:
    SQL: {owner: NODE1, preferred: [NODE1, NODE3, NODE2], resources: {APP: }}
event: [NODE1 dies]
plan:
  - assign SQL to NODE2
because:
  - NODE1 went down; NODE2 is the next preferred owner that can take it; NODE3 is paused
then: {SQL: NODE2}
