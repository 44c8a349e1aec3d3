why: The next preferred owner is skipped if the network has failed there too.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  networks: {PUBLIC: {}, HEART: {role: 1}}
  groups:
    WEB: {owner: NODE1, preferred: [NODE1, NODE2], resources: {IP: {network: PUBLIC}, SITE: {needs: [IP]}}}
event: [NODE2 loses PUBLIC, NODE1 loses PUBLIC]
plan:
  - move WEB NODE1 -> NODE3 (a client network failed)
because:
  - NODE1 has lost PUBLIC (the link eth1 is down); NODE3 is the only other node that can take it
then: {WEB: NODE3}
