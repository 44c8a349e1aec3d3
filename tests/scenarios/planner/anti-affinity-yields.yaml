why: If every candidate has an anti-affinity conflict, the first one is chosen anyway.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, preferred: [NODE1, NODE2, NODE3], anti_affinity: [db], resources: {APP: }}
    ERP: {owner: NODE2, anti_affinity: [db]}
    CRM: {owner: NODE3, anti_affinity: [db]}
event: [NODE1 dies]
plan:
  - assign SQL to NODE2
because:
  - NODE1 went down; NODE2 is the next preferred owner that can take it; every candidate hosts a group that has anti-affinity with SQL
then: {SQL: NODE2, ERP: NODE2, CRM: NODE3}
