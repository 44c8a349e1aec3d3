why: A group that is not wanted online does not need its client network.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  networks: {PUBLIC: {}, HEART: {role: 1}}
  groups:
    WEB: {owner: NODE1, wanted: false, resources: {IP: {network: PUBLIC, wanted: false}}}
event: [NODE1 loses PUBLIC]
plan: []
because: []
then: {WEB: NODE1}
