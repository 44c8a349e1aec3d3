why: A window whose start equals its end does not restrict failback.
given:
  nodes: {NODE1: down, NODE2: up}
  groups:
    SQL: {owner: NODE2, failback: "3-3", preferred: [NODE1], resources: {APP: }}
event: [NODE1 returns]
plan:
  - move SQL NODE2 -> NODE1 (failback)
because:
  - 'failback: NODE1 can take it again and is preferred to NODE2'
then: {SQL: NODE1}
