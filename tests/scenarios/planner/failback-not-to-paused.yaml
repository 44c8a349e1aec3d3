why: A preferred owner that joins paused gets nothing back before its pause ends.
given:
  nodes: {NODE1: paused down, NODE2: up}
  groups:
    SQL: {owner: NODE2, failback: true, preferred: [NODE1, NODE2], resources: {APP: }}
event: [NODE1 returns]
plan: []
because: []
then: {SQL: NODE2}
