why: A paused node is not a spare, but keeps the instance that it has.
given:
  nodes: {NODE1: up, NODE2: paused, NODE3: paused, NODE4: up}
  groups:
    WEB: {parallel: 2, at: [NODE1, NODE2], resources: {SITE: {}}}
event: [NODE1 dies]
plan:
  - assign WEB#1 to NODE4
because:
  - NODE1 went down; NODE4 is the only node that can take it; NODE2 is paused; NODE3 is paused
then: {WEB#1: NODE4, WEB#2: NODE2}
