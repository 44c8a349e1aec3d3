why: If the network has failed on every node, the group does not move.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  networks: {PUBLIC: {}, HEART: {role: 1}}
  groups:
    WEB: {owner: NODE1, preferred: [NODE1, NODE2], resources: {IP: {network: PUBLIC}, SITE: {needs: [IP]}}}
event: [NODE2 loses PUBLIC, NODE3 loses PUBLIC, NODE1 loses PUBLIC]
plan: []
because: []
then: {WEB: NODE1}
