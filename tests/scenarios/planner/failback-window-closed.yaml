why: Outside the failback window, the planner schedules its next run for when the window opens.
given:
  nodes: {NODE1: down, NODE2: up}
  groups:
    SQL: {owner: NODE2, failback: "22-6", preferred: [NODE1], resources: {APP: }}
now: "12:10"
event: [NODE1 returns]
plan:
  - look again at 22:00
because:
  - a group waits for that moment
then: {SQL: NODE2}
