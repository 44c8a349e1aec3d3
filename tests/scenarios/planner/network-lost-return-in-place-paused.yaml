why: The only node gets its group back, even if it is paused and its network has failed.
given:
  nodes: {NODE1: up paused}
  networks: {PUBLIC: {}, HEART: {role: 1}}
  groups:
    WEB: {owner: NODE1, preferred: [NODE1], resources: {IP: {network: PUBLIC}, SITE: {needs: [IP]}}}
event: [NODE1 dies, NODE1 returns, NODE1 loses PUBLIC]
plan:
  - assign WEB to NODE1
because:
  - 'NODE1 went down (it is silent); no node can take it: NODE1 is paused; it returns to NODE1'
then: {WEB: NODE1}
