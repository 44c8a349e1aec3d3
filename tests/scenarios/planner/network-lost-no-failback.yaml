why: A group does not fail back to a node on which its network has failed.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  networks: {PUBLIC: {}, HEART: {role: 1}}
  groups:
    WEB: {owner: NODE2, preferred: [NODE1, NODE2], failback: true, homecoming: true, resources: {IP: {network: PUBLIC}}}
event: [NODE1 loses PUBLIC]
plan: []
because: []
then: {WEB: NODE2}
