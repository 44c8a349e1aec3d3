why: The failback delay grows for a node that has failed repeatedly.
given:
  nodes: {NODE1: down, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE2, failback: true, preferred: [NODE1, NODE2], resources: {APP: }}
event: [NODE1 returns]
trials: {NODE1: [10, 4]}
plan:
  - look again at 12:10:30
because:
  - a group waits for that moment
then: {SQL: NODE2}
