why: A candidate must be a possible owner of every resource. Other nodes are skipped.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, preferred: [NODE1, NODE2, NODE3], resources: {DISK: , APP: {possible: [NODE1, NODE3], needs: [DISK]}}}
event: [NODE1 dies]
plan:
  - assign SQL to NODE3
because:
  - NODE1 went down; NODE3 is the next preferred owner that can take it; NODE2 is not a possible owner of APP
then: {SQL: NODE3}
