why: With two failed nodes and one spare, one instance goes to the spare and the other waits.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up, NODE4: up}
  groups:
    WEB: {parallel: 3, at: [NODE1, NODE2, NODE3], resources: {SITE: {}}}
event: [NODE1 dies, NODE2 dies]
plan:
  - assign WEB#1 to NODE4
  - nobody takes WEB#2
because:
  - NODE1 went down; NODE4 is the only node that can take it; NODE2 is down; NODE3 already has an instance of WEB
  - 'no node can take it: NODE1 is down; NODE2 is down; NODE3 already has an instance of WEB; NODE4 already has an instance of WEB'
then: {WEB#1: NODE4, WEB#2: null, WEB#3: NODE3}
