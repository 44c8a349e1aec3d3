why: An administrator moves one instance to the spare node. The best possible node is never one that has an instance.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    WEB: {parallel: 2, preferred: [NODE1, NODE2], at: [NODE1, NODE2], resources: {SITE: {}}}
event: ['WEB#2 moves', 'WEB#2 is released']
plan:
  - assign WEB#2 to NODE3
because:
  - ada moved it; NODE3 is the only other node that can take it; NODE1 already has an instance of WEB
then: {WEB#1: NODE1, WEB#2: NODE3}
