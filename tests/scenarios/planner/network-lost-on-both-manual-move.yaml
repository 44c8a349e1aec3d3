why: If the network has failed on every node, a manual move works as usual.
given:
  nodes: {NODE1: up, NODE2: up}
  networks: {PUBLIC: {}, HEART: {role: 1}}
  groups:
    WEB: {owner: NODE1, preferred: [NODE1, NODE2], resources: {IP: {network: PUBLIC}, SITE: {needs: [IP]}}}
event: [NODE1 loses PUBLIC, NODE2 loses PUBLIC, WEB moves to NODE2, WEB is released]
plan:
  - assign WEB to NODE2
because:
  - ada moved it, but NODE2 has lost PUBLIC (the link eth1 is down); NODE2 is the first other preferred owner that can take it; every candidate has lost a network that WEB needs
then: {WEB: NODE2}
