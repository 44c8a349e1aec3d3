why: Two nodes that miss each other do not know whose fault it is; nothing moves.
given:
  nodes: {NODE1: up, NODE2: up}
  networks: {PUBLIC: {}, HEART: {role: 1}}
  groups:
    WEB: {owner: NODE1, preferred: [NODE1, NODE2], resources: {IP: {network: PUBLIC}, SITE: {needs: [IP]}}}
event: [NODE1 misses NODE2 on PUBLIC]
plan: []
because: []
then: {WEB: NODE1}
