why: >
  A network counts as failed on a node that no other node reaches while they reach each other, even if its link is up.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  networks: {PUBLIC: {}, HEART: {role: 1}}
  groups:
    WEB: {owner: NODE1, preferred: [NODE1, NODE2], resources: {IP: {network: PUBLIC}, SITE: {needs: [IP]}}}
event: [NODE1 misses everybody on PUBLIC, NODE2 misses NODE1 on PUBLIC, NODE3 misses NODE1 on PUBLIC]
plan:
  - move WEB NODE1 -> NODE2 (a client network failed)
because:
  - NODE1 has lost PUBLIC (NODE1 reaches no other node on PUBLIC, although the others reach each other); NODE2 is the next preferred owner that can take it
then: {WEB: NODE2}
