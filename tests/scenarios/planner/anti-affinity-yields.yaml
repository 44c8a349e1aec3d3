why: If every candidate hosts a repelling group, the first of them is taken nevertheless.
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
  - NODE1 went down; NODE2 is the next preferred owner that can take it; every such node hosts a group that SQL keeps apart from
then: {SQL: NODE2, ERP: NODE2, CRM: NODE3}
