why: If two nodes cannot reach each other, neither is known to be at fault, and no group moves.
given:
  nodes: {NODE1: up, NODE2: up}
  networks: {PUBLIC: {}, HEART: {role: 1}}
  groups:
    WEB: {owner: NODE1, preferred: [NODE1, NODE2], resources: {IP: {network: PUBLIC}, SITE: {needs: [IP]}}}
event: [NODE1 misses NODE2 on PUBLIC]
plan: []
because: []
then: {WEB: NODE1}
