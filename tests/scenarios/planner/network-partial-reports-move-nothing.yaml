why: While a whole network recovers, a node that has not reported the recovery yet keeps its groups.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  networks: {PUBLIC: {}, HEART: {role: 1}}
  groups:
    WEB: {owner: NODE1, preferred: [NODE1, NODE2], resources: {IP: {network: PUBLIC}, SITE: {needs: [IP]}}}
event: [NODE1 misses everybody on PUBLIC, NODE2 misses everybody on PUBLIC, NODE3 misses everybody on PUBLIC, NODE2 regains PUBLIC, NODE3 regains PUBLIC]
plan: []
because: []
then: {WEB: NODE1}
