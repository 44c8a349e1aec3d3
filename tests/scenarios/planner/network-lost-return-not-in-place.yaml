why: A node that rejoins with a failed network does not get its group back while the network works on another node.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  networks: {PUBLIC: {}, HEART: {role: 1}}
  groups:
    WEB: {owner: NODE1, preferred: [NODE1, NODE2], resources: {IP: {network: PUBLIC}, SITE: {needs: [IP]}}}
event: [NODE3 dies, NODE2 dies, NODE1 loses PUBLIC, NODE2 returns, it is decided]
plan: []
because: []
then: {WEB: NODE2}
