why: Classes that differ in the case of their letters, or in a blank that was typed beside them, are one.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, preferred: [NODE1, NODE2, NODE3], anti_affinity: [Web]}
    ERP: {owner: NODE2, anti_affinity: [" web"]}
event: [NODE1 dies]
plan:
  - assign SQL to NODE3
because:
  - NODE1 went down; NODE3 is the next preferred owner that can take it; NODE2 hosts ERP, which SQL keeps apart from
then: {SQL: NODE3, ERP: NODE2}
