why: For anti-affinity, a moving group counts on its target rather than on its owner.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, preferred: [NODE1, NODE2, NODE3], anti_affinity: [db]}
    ERP: {owner: NODE3, anti_affinity: [db]}
event: [ERP moves to NODE2, NODE1 dies]
plan:
  - assign SQL to NODE3
because:
  - NODE1 went down; NODE3 is the next preferred owner that can take it; NODE2 hosts ERP, which has anti-affinity with SQL
then: {SQL: NODE3, ERP: NODE2}
