why: A group whose client network has failed on its owner moves to a node where the network works.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  networks: {PUBLIC: {}, HEART: {role: 1}}
  groups:
    WEB: {owner: NODE1, preferred: [NODE1, NODE2], resources: {IP: {network: PUBLIC}, SITE: {needs: [IP]}}}
event: [NODE1 loses PUBLIC]
plan:
  - move WEB NODE1 -> NODE2 (a client network failed)
because:
  - NODE1 has lost PUBLIC (the link eth1 is down); NODE2 is the next preferred owner that can take it
then: {WEB: NODE2}
