why: The repair of a network also triggers failback if the address failed before the outage was reported.
given:
  nodes: {NODE1: up, NODE2: up}
  networks: {PUBLIC: {}, HEART: {role: 1}}
  groups:
    WEB: {owner: NODE1, preferred: [NODE1], failback: true, resources: {IP: {network: PUBLIC}}}
event: [IP fails, it is decided, NODE1 loses PUBLIC, everything settles, 10 seconds pass, NODE1 regains PUBLIC]
plan:
  - move WEB NODE2 -> NODE1 (failback)
because:
  - 'failback: NODE1 can take it again and is preferred to NODE2'
then: {WEB: NODE1}
