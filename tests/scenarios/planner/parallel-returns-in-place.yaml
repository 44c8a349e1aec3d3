why: After all nodes were down, an instance that can return to its last owner is placed before the others.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    WEB: {parallel: 0, at: [NODE1, NODE2, NODE3], resources: {SITE: {}}}
event: [NODE1 dies, NODE2 dies, NODE3 dies, NODE3 returns]
plan:
  - assign WEB#3 to NODE3
  - nobody takes WEB#1
  - nobody takes WEB#2
because:
  - NODE3 was also its previous owner
  - 'no node can take it: NODE1 is down; NODE2 is down; NODE3 already has an instance of WEB'
  - 'no node can take it: NODE1 is down; NODE2 is down; NODE3 already has an instance of WEB'
then: {WEB#1: null, WEB#2: null, WEB#3: NODE3}
