why: The default failback delay is ten seconds.
given:
  nodes: {NODE1: down, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE2, failback: true, preferred: [NODE1, NODE2], resources: {APP: }}
event: [NODE1 returns]
trials: {NODE1: [10, 1]}
plan:
  - move SQL NODE2 -> NODE1 (failback)
because:
  - 'failback: NODE1 can take it again and is preferred to NODE2'
then: {SQL: NODE1}
