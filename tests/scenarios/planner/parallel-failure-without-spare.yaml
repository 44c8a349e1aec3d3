why: An instance whose restarts are exhausted stays on its node if every other node already has an instance.
given:
  nodes: {NODE1: up, NODE2: up}
  groups:
    WEB: {parallel: 0, at: [NODE1, NODE2], resources: {SITE: {}}}
event: ['SITE#1 fails']
plan:
  - deny WEB#1
because:
  - 'SITE#1 failed; but no other node can take it: NODE2 already has an instance of WEB'
then: {WEB#1: NODE1, WEB#2: NODE2}
