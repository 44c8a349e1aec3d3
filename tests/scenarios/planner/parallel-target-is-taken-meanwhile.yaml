why: If the spare fails while an instance is moving to it, the instance returns instead of joining another instance.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    WEB: {parallel: 2, at: [NODE1, NODE2], resources: {SITE: {}}}
event: ['WEB#2 moves to NODE3', NODE3 dies, 'WEB#2 is released']
plan:
  - assign WEB#2 to NODE2
because:
  - 'ada moved it, but NODE3 is down; no other node can take it: NODE1 already has an instance of WEB; NODE3 is down; it returns to NODE2'
then: {WEB#1: NODE1, WEB#2: NODE2}
