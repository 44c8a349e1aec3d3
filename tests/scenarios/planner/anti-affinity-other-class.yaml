why: Groups without a common class do not conflict.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, preferred: [NODE1, NODE2, NODE3], anti_affinity: [db]}
    WEB: {owner: NODE2, anti_affinity: [web]}
event: [NODE1 dies]
plan:
  - assign SQL to NODE2
because:
  - NODE1 went down; NODE2 is the next preferred owner that can take it
then: {SQL: NODE2, WEB: NODE2}
