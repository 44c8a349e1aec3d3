why: A later failover cancels the effect of a manual move.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, failback: true, preferred: [NODE1, NODE2], resources: {APP: }}
event: [SQL moves to NODE2, everything settles, NODE1 dies, NODE2 dies, everything settles, NODE2 returns]
plan:
  - move SQL NODE3 -> NODE2 (failback)
because:
  - 'failback: a node that it prefers to NODE3 has become available; NODE2 is the best one that can take it'
then: {SQL: NODE2}
