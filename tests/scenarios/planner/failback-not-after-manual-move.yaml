why: A group that an administrator has moved does not fail back.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, failback: true, preferred: [NODE1, NODE2], resources: {APP: }}
event: [SQL moves to NODE2, everything settles, NODE1 dies, NODE1 returns]
plan: []
because: []
then: {SQL: NODE2}
