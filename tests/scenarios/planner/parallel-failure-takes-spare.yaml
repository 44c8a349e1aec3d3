why: An instance whose restarts are exhausted goes to the spare node, and nothing else moves.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    WEB: {parallel: 2, at: [NODE1, NODE2], resources: {SITE: {}}}
event: ['SITE#1 fails']
plan:
  - move WEB#1 NODE1 -> NODE3 (a resource failed)
because:
  - SITE failed; SITE#1 failed; NODE3 is the only other node that can take it; NODE2 already has an instance of WEB
then: {WEB#1: NODE3, WEB#2: NODE2}
