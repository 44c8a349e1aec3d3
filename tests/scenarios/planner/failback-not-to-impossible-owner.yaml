why: A preferred owner that is no possible owner gets nothing back.
given:
  nodes: {NODE1: down, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE2, failback: true, preferred: [NODE1, NODE2], resources: {APP: {possible: [NODE2, NODE3]}}}
event: [NODE1 returns]
plan: []
because: []
then: {SQL: NODE2}
