why: An instance on its way to a spare node that has died meanwhile comes back; it is not put on a node with another one.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    WEB: {parallel: 2, at: [NODE1, NODE2], resources: {SITE: {}}}
event: ['WEB#2 moves to NODE3', NODE3 dies, 'WEB#2 is released']
plan:
  - assign WEB#2 to NODE2
because:
  - 'ada moved it, but NODE3 is down; no other node can take it: NODE1 has WEB#1 already; NODE3 is down; it returns to NODE2'
then: {WEB#1: NODE1, WEB#2: NODE2}
