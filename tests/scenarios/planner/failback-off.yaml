why: Without AutoFailbackType, a group does not fail back.
given:
  nodes: {NODE1: down, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE2, preferred: [NODE1, NODE2], resources: {APP: }}
event: [NODE1 returns]
plan: []
because: []
then: {SQL: NODE2}
