why: If the target's network fails during a move, the group goes to another node.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  networks: {PUBLIC: {}, HEART: {role: 1}}
  groups:
    WEB: {owner: NODE1, preferred: [NODE1, NODE2], resources: {IP: {network: PUBLIC}, SITE: {needs: [IP]}}}
event: [NODE2 loses PUBLIC, WEB moves to NODE2, WEB is released]
plan:
  - assign WEB to NODE3
because:
  - ada moved it, but NODE2 has lost PUBLIC (the link eth1 is down); NODE3 is the only other node that can take it
then: {WEB: NODE3}
