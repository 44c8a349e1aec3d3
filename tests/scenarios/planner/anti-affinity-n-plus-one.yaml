why: Databases with anti-affinity share one spare node, which is chosen before any node that hosts another database.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up, SPARE: up}
  groups:
    DB1: {owner: NODE1, preferred: [NODE1, NODE2, SPARE], anti_affinity: [db]}
    DB2: {owner: NODE2, preferred: [NODE2, NODE3, SPARE], anti_affinity: [db]}
    DB3: {owner: NODE3, preferred: [NODE3, NODE1, SPARE], anti_affinity: [db]}
event: [NODE1 dies]
plan:
  - assign DB1 to SPARE
because:
  - NODE1 went down; SPARE is the next preferred owner that can take it; NODE2 hosts DB2, which has anti-affinity with DB1
then: {DB1: SPARE, DB2: NODE2, DB3: NODE3}
