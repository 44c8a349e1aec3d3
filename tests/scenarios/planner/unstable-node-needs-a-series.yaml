why: Stalls that are days apart do not make a node unstable.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, preferred: [NODE1, NODE2, NODE3]}
event: [NODE2 stalls 5 times every 48 h, NODE1 dies]
plan:
  - assign SQL to NODE2
because:
  - NODE1 went down; NODE2 is the next preferred owner that can take it
then: {SQL: NODE2}
