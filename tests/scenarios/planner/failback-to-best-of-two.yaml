why: The highest-ranked preferred owner that can take the group is chosen.
given:
  nodes: {NODE1: down, NODE2: down, NODE3: up}
  groups:
    SQL: {owner: NODE3, failback: true, preferred: [NODE1, NODE2], resources: {APP: }}
event: [NODE2 returns]
plan:
  - move SQL NODE3 -> NODE2 (failback)
because:
  - 'failback: a node that it prefers to NODE3 has become available; NODE2 is the best one that can take it'
then: {SQL: NODE2}
