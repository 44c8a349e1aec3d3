why: The failback window takes precedence. When it opens again, the failback delay has long expired.
given:
  nodes: {NODE1: down, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE2, failback: 1-4, preferred: [NODE1, NODE2], resources: {APP: }}
event: [NODE1 returns]
trials: {NODE1: [0, 1]}
plan:
  - look again at 25:00
because:
  - a group waits for that moment
then: {SQL: NODE2}
