why: A node that is stopping hands its groups over first.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, preferred: [NODE1, NODE2], resources: {APP: }}
    WEB: {owner: NODE1}
event: [NODE1 is being stopped, SQL is released, WEB is released]
plan:
  - assign SQL to NODE2
  - assign WEB to NODE3
because:
  - NODE1 is being stopped; NODE2 is the next preferred owner that can take it
  - NODE1 is being stopped; NODE3 is the least loaded node that can take it
then: {SQL: NODE2, WEB: NODE3}
