why: A moving group does not fail back.
given:
  nodes: {NODE1: down, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE2, failback: true, preferred: [NODE1, NODE2], resources: {APP: }}
event: [SQL moves to NODE3, NODE1 returns]
plan: []
because: []
then: {SQL: NODE3}
