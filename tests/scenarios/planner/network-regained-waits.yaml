why: A network that has just failed gets the group back only after FailbackDelay.
given:
  nodes: {NODE1: up, NODE2: up}
  networks: {PUBLIC: {}, HEART: {role: 1}}
  groups:
    WEB: {owner: NODE1, preferred: [NODE1], failback: true, resources: {IP: {network: PUBLIC}}}
event: [NODE1 loses PUBLIC, everything settles, 2 seconds pass, NODE1 regains PUBLIC]
plan:
  - look again at 12:00:10
because:
  - a group waits for that moment
then: {WEB: NODE2}
