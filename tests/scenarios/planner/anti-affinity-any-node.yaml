why: The pseudo-random choice considers only nodes without an anti-affinity conflict.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up, NODE4: up}
  groups:
    SQL: {owner: NODE1, anti_affinity: [db]}
    ERP: {owner: NODE2, anti_affinity: [db]}
    CRM: {owner: NODE4, anti_affinity: [db]}
    MAIL: {owner: NODE3}
    WEB: {owner: NODE3}
event: [NODE1 dies]
plan:
  - assign SQL to NODE3
because:
  - NODE1 went down; NODE3 is one of the nodes that can take it; NODE4 hosts CRM, which has anti-affinity with SQL; NODE2 hosts ERP, which has anti-affinity with SQL
then: {SQL: NODE3, ERP: NODE2, CRM: NODE4, MAIL: NODE3, WEB: NODE3}
