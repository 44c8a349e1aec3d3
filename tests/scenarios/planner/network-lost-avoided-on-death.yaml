why: After a node failure, a group skips a node on which its network has failed.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  networks: {PUBLIC: {}, HEART: {role: 1}}
  groups:
    WEB: {owner: NODE1, preferred: [NODE1, NODE2], resources: {IP: {network: PUBLIC}, SITE: {needs: [IP]}}}
event: [NODE2 loses PUBLIC, NODE1 dies]
plan:
  - assign WEB to NODE3
because:
  - NODE1 went down; NODE3 is the only node that can take it; NODE2 has lost PUBLIC (the link eth1 is down)
then: {WEB: NODE3}
