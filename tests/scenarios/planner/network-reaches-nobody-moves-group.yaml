why: A node that nobody reaches there, while the others reach each other, has lost the network though its link is up.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  networks: {PUBLIC: {}, HEART: {role: 1}}
  groups:
    WEB: {owner: NODE1, preferred: [NODE1, NODE2], resources: {IP: {network: PUBLIC}, SITE: {needs: [IP]}}}
event: [NODE1 misses everybody on PUBLIC, NODE2 misses NODE1 on PUBLIC, NODE3 misses NODE1 on PUBLIC]
plan:
  - move WEB NODE1 -> NODE2 (a client network failed)
because:
  - NODE1 has lost PUBLIC (NODE1 reaches nobody on PUBLIC, where others reach each other); NODE2 is the next preferred owner that can take it
then: {WEB: NODE2}
