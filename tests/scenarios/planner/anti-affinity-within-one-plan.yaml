why: Two conflicting groups of one failed node go to different nodes.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, preferred: [NODE1, NODE2, NODE3], anti_affinity: [db]}
    ERP: {owner: NODE1, preferred: [NODE1, NODE2, NODE3], anti_affinity: [db]}
event: [NODE1 dies]
plan:
  - assign SQL to NODE2
  - assign ERP to NODE3
because:
  - NODE1 went down; NODE2 is the next preferred owner that can take it
  - NODE1 went down; NODE3 is the next preferred owner that can take it; NODE2 hosts SQL, which has anti-affinity with ERP
then: {SQL: NODE2, ERP: NODE3}
