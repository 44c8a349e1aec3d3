why: A group does not fail back to a preferred owner that is not a possible owner.
given:
  nodes: {NODE1: down, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE2, failback: true, preferred: [NODE1, NODE2], resources: {APP: {possible: [NODE2, NODE3]}}}
event: [NODE1 returns]
plan: []
because: []
then: {SQL: NODE2}
