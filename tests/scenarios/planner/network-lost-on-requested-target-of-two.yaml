why: If the target's network fails and there is no other node, the group returns to its last owner.
given:
  nodes: {NODE1: up, NODE2: up}
  networks: {PUBLIC: {}, HEART: {role: 1}}
  groups:
    WEB: {owner: NODE1, preferred: [NODE1, NODE2], resources: {IP: {network: PUBLIC}, SITE: {needs: [IP]}}}
event: [NODE2 loses PUBLIC, WEB moves to NODE2, WEB is released]
plan:
  - assign WEB to NODE1
because:
  - ada moved it, but NODE2 has lost PUBLIC (the link eth1 is down); NODE2 is the first other preferred owner that can take it; every candidate has lost a network that WEB needs; it returns to NODE1
then: {WEB: NODE1}
