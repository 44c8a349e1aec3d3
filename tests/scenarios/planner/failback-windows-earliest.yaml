why: With several windows, the next plan is scheduled for the one that opens first.
given:
  nodes: {NODE1: down, NODE2: up}
  groups:
    SQL: {owner: NODE2, failback: "22-6", preferred: [NODE1]}
    WEB: {owner: NODE2, failback: "18-19", preferred: [NODE1]}
event: [NODE1 returns]
plan:
  - look again at 18:00
because:
  - a group waits for that moment
then: {SQL: NODE2, WEB: NODE2}
