why: When the window opens, the group fails back without any other event.
given:
  nodes: {NODE1: down, NODE2: up}
  groups:
    SQL: {owner: NODE2, failback: "22-6", preferred: [NODE1], resources: {APP: }}
now: "12:00"
event: [NODE1 returns, 10 hours pass]
plan:
  - move SQL NODE2 -> NODE1 (failback)
because:
  - 'failback: NODE1 can take it again and is preferred to NODE2'
then: {SQL: NODE1}
