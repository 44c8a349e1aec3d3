why: The failure of an internal-only network moves no group.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  networks: {PUBLIC: {}, HEART: {role: 1}}
  groups:
    WEB: {owner: NODE1, resources: {IP: {network: HEART}, SITE: {needs: [IP]}}}
event: [NODE1 loses HEART]
plan: []
because: []
then: {WEB: NODE1}
