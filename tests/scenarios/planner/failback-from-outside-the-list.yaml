why: An owner that is not a preferred owner ranks below all preferred owners.
given:
  nodes: {NODE1: down, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE3, failback: true, preferred: [NODE1], resources: {APP: }}
event: [NODE1 returns]
plan:
  - move SQL NODE3 -> NODE1 (failback)
because:
  - 'failback: NODE1 can take it again and is preferred to NODE3'
then: {SQL: NODE1}
