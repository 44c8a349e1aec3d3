why: With an instance on every node, only the instance on a node that is no longer a possible owner is removed.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    WEB: {parallel: 0, at: [NODE1, NODE2, NODE3], resources: {SITE: {}}}
event: [SITE must not run on NODE1, 'WEB#1 is released']
plan: []
because: []
then: {WEB#2: NODE2, WEB#3: NODE3}
