why: A node that is stopping hands its instance over to the spare.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    WEB: {parallel: 2, at: [NODE1, NODE2], resources: {SITE: {}}}
event: [NODE2 is being stopped, 'WEB#2 is released']
plan:
  - assign WEB#2 to NODE3
because:
  - NODE2 is being stopped; NODE3 is the only other node that can take it; NODE1 already has an instance of WEB
then: {WEB#1: NODE1, WEB#2: NODE3}
