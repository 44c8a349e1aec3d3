why: Networks that flap on all nodes are limited by a separate failover threshold.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  networks: {PUBLIC: {}, HEART: {role: 1}}
  groups:
    WEB: {owner: NODE1, threshold: 1, resources: {IP: {network: PUBLIC}}}
event: [NODE1 loses PUBLIC, everything settles, NODE1 regains PUBLIC, NODE2 loses PUBLIC]
plan:
  - look again at 12:05
because:
  - a group waits for that moment
then: {WEB: NODE2}
