why: A returning node starts a failback to the best preferred owner. The reason does not claim that the target was away.
given:
  nodes: {NODE1: down, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE3, failback: true, preferred: [NODE2, NODE1], resources: {APP: }}
event: [NODE1 returns]
plan:
  - move SQL NODE3 -> NODE2 (failback)
because:
  - 'failback: a node that it prefers to NODE3 has become available; NODE2 is the best one that can take it'
then: {SQL: NODE2}
