why: Two node failures are handled in one plan.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, preferred: [NODE1, NODE2, NODE3], resources: {APP: }}
    WEB: {owner: NODE2, preferred: [NODE2, NODE1]}
event: [NODE1 dies, NODE2 dies]
plan:
  - assign SQL to NODE3
  - assign WEB to NODE3
because:
  - NODE1 went down; NODE3 is the next preferred owner that can take it; NODE2 is down
  - NODE2 went down; NODE3 is the only node that can take it; NODE1 is down
then: {SQL: NODE3, WEB: NODE3}
