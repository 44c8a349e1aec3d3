why: After all nodes were down, an instance whose old node is back goes there, before one that looks for any node.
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
  - NODE3 had it before and can take it again
  - 'no node can take it: NODE1 is down; NODE2 is down; NODE3 has WEB#3 already'
  - 'no node can take it: NODE1 is down; NODE2 is down; NODE3 has WEB#3 already'
then: {WEB#1: null, WEB#2: null, WEB#3: NODE3}
