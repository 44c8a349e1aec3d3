why: A node whose network has failed is better than no owner.
given:
  nodes: {NODE1: up, NODE2: up}
  networks: {PUBLIC: {}, HEART: {role: 1}}
  groups:
    WEB: {owner: NODE1, preferred: [NODE1, NODE2], resources: {IP: {network: PUBLIC}, SITE: {needs: [IP]}}}
event: [NODE2 loses PUBLIC, NODE1 dies]
plan:
  - assign WEB to NODE2
because:
  - NODE1 went down; NODE2 is the next preferred owner that can take it; every candidate has lost a network that WEB needs
then: {WEB: NODE2}
