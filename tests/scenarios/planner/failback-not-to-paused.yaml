why: A group does not fail back to a paused node until that node is resumed.
given:
  nodes: {NODE1: paused down, NODE2: up}
  groups:
    SQL: {owner: NODE2, failback: true, preferred: [NODE1, NODE2], resources: {APP: }}
event: [NODE1 returns]
plan: []
because: []
then: {SQL: NODE2}
