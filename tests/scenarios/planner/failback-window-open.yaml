why: Within the window, the group fails back immediately.
given:
  nodes: {NODE1: down, NODE2: up}
  groups:
    SQL: {owner: NODE2, failback: "22-6", preferred: [NODE1], resources: {APP: }}
now: "22:00"
event: [NODE1 returns]
plan:
  - move SQL NODE2 -> NODE1 (failback)
because:
  - 'failback: NODE1 can take it again and is preferred to NODE2'
then: {SQL: NODE1}
