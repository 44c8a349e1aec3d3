why: If there is one instance per node, evicting a node removes its instance.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    WEB: {parallel: 0, at: [NODE1, NODE2, NODE3], resources: {SITE: {}}}
event: [NODE1 dies, NODE1 is evicted]
plan: []
because: []
then: {WEB#2: NODE2, WEB#3: NODE3}
